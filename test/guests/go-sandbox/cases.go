package main

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"os/user"
	"plugin"
	"runtime"
	"strings"
	"time"

	"example.com/fn/early"
)

// The test responds in place of the runtime's HTTP client, and Go's sockets exist only inside the module.
const api = "https://api.example.org/"

func run(request string) any {
	name, argument, _ := strings.Cut(request, " ")
	if attempt := cases[name]; attempt != nil {
		return attempt(argument)
	}
	if attempt := fileAPIs[name]; attempt != nil {
		return attempt(argument)
	}
	return "unknown"
}

var cases = map[string]func(argument string) any{
	"dial":    func(network string) any { return errorOf(net.Dial(network, "127.0.0.1:1")) },
	"lookup":  func(host string) any { return errorOf(net.LookupHost(host)) },
	"exec":    func(program string) any { return exec.Command(program).Run() },
	"output":  func(program string) any { return errorOf(exec.Command(program).Output()) },
	"spawn":   func(program string) any { return errorOf(os.StartProcess(program, nil, &os.ProcAttr{})) },
	"pipe":    func(string) any { return errorOf(exec.Command("helm").StdoutPipe()) },
	"plugin":  func(path string) any { return errorOf(plugin.Open(path)) },
	"verify":  func(string) any { return errorOf((&x509.Certificate{}).Verify(x509.VerifyOptions{})) },
	"read":    func(path string) any { return errorOf(os.ReadFile(os.ExpandEnv(path))) },
	"exists":  func(path string) any { return errorOf(os.Stat(path)) == nil },
	"write":   func(path string) any { return os.WriteFile(path, nil, 0o600) },
	"mkdir":   func(path string) any { return os.MkdirAll(path, 0o700) },
	"chown":   func(path string) any { return os.Chown(path, 1, 1) },
	"temp":    func(string) any { return errorOf(os.CreateTemp("", "")) },
	"tempdir": func(string) any { return errorOf(os.MkdirTemp("", "")) },
	"getenv":  func(name string) any { return os.Getenv(name) },
	"unset":   func(name string) any { return os.Unsetenv(name) },
	"environ": func(string) any { return os.Environ() },
	"early":   func(string) any { return early.Token },
	"home":    func(string) any { return early.Home },
	"zone":    func(string) any { return time.Date(2027, 1, 10, 3, 0, 0, 0, time.Local).UTC().Format("Mon:15:04") },
	"get":     func(string) any { return get(http.DefaultTransport) },
	"tls":     func(string) any { return get(&http.Transport{TLSClientConfig: &tls.Config{ServerName: "other"}}) },
	"proxy":   func(host string) any { return get(&http.Transport{Proxy: http.ProxyURL(&url.URL{Host: host})}) },
	"probe":   probe,
	"listen":  connectToSelf,
	"sendto":  sendDatagram,
	"sleep":   sleep,
	"poll":    poll,
	"signals": waitForSignal,
	"spin":    spin,
}

func errorOf[T any](_ T, err error) error { return err }

func get(transport http.RoundTripper) any {
	rsp, err := (&http.Client{Transport: transport, Timeout: time.Hour}).Get(api)
	if err != nil {
		return err
	}
	body, _ := io.ReadAll(rsp.Body)
	return string(body)
}

// probe does what ordinary libraries do to learn about their host.
func probe(string) any {
	os.Hostname()
	os.Executable()
	os.ReadFile(os.Getenv("HOME") + "/.aws/config")
	user.Current()
	exec.LookPath("git")
	net.Interfaces()
	x509.SystemCertPool()
	return errorOf(time.LoadLocation("Europe/Paris"))
}

func connectToSelf(address string) any {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return errorOf(net.Dial("tcp", listener.Addr().String()))
}

func sendDatagram(string) any {
	conn, _ := net.ListenPacket("udp", "127.0.0.1:0")
	return errorOf(conn.WriteTo([]byte("a"), &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9}))
}

func sleep(text string) any {
	duration, _ := time.ParseDuration(text)
	time.Sleep(duration)
	runtime.GC()
	<-time.After(duration)
	return "awake"
}

func poll(string) any {
	for {
		regions := get(http.DefaultTransport)
		time.Sleep(100 * time.Millisecond)
		kept = regions
	}
}

func waitForSignal(string) any {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	signal.Stop(signals)
	return "stopped"
}

func spin(string) any {
	for {
		runtime.Gosched()
	}
}
