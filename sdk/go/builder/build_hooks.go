//go:build ignore

// The build adds hooks to the standard library and to client-go. They report what the function attempts, and the
// adapter decides which attempts are denials; see hooks_wasip1.go. The edits keep the line numbers.
//
// A change to a hook recompiles every package that depends on it.

package main

import (
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A hook is code that runs first in the function whose declaration begins with signature.
type hook struct{ signature, code string }

// standardHooks lists the hooks for each file below GOROOT/src.
var standardHooks = map[string][]hook{
	"crypto/x509/verify.go": {
		{"func (c *Certificate) Verify(opts VerifyOptions)", `if opts.Roots.len() == 0 { hooks.WasmfnReport("roots", "") }`},
	},
	"net/hosts.go": {
		{"func lookupStaticHost(host string)", `if host == "localhost" { return []string{"127.0.0.1"}, "localhost" }`},
	},
	"net/http/roundtrip.go": {
		{"func (t *Transport) RoundTrip(req *Request)", `if wasmfnIsRouted(req) { return WasmfnRoundTrip(t, req) }`},
	},
	"net/lookup.go": {
		// The query would otherwise wait for its timeout.
		{"func (r *Resolver) dial(", `if r == nil || r.Dial == nil { hooks.WasmfnReport("dns", ""); return nil, hooks.ENOSYS }`},
	},
	"net/net_fake.go": {
		{"func socket(", `if raddr != nil { wasmfnReportPeer(raddr, ctrlCtxFn != nil) }`},
		{"func (ffd *fakeNetFD) writeTo(p []byte, sa syscall.Sockaddr)", `if sa != nil { wasmfnReportPeer(ffd.fd.addrFunc()(sa).(sockaddr), false) }`},
	},
	"os/exec/exec.go": {
		// Start would otherwise open /dev/null, which is a second denial.
		{"func (c *Cmd) Start()", `hooks.WasmfnReport("process", ""); if c.Err == nil { c.Err = hooks.ENOSYS }`},
	},
	"os/pipe_wasm.go":  {{"func Pipe()", `hooks.WasmfnReport("pipe", "")`}},
	"plugin/plugin.go": {{"func Open(", `hooks.WasmfnReport("plugin", "")`}},
	"runtime/lock_wasip1.go": {
		// The goroutine of os/signal would poll forever for signals, which a module never receives.
		{"func notetsleepg(n *note, ns int64)", `if n == &sig.note { block() }`},
	},
	"runtime/time_nofake.go": {{"func nanotime()", `return nanotime1() + wasmfnSkippedNanos`}},
	"syscall/env_unix.go": {
		{"func Clearenv()", `WasmfnReport("environment", "")`},
		{"func Environ()", `WasmfnReport("environment", "")`},
		{"func Getenv(key string)", `WasmfnReport("variable", key)`},
		{"func Unsetenv(key string)", `WasmfnReport("variable", key)`},
	},
	"syscall/fs_wasip1.go": {
		{"func preparePath(path string)", `wasmfnReportPath("path", path)`},
		{"func Open(path string, openmode int,", `if openmode&(O_WRONLY|O_RDWR|O_CREATE) != 0 { wasmfnReportPath("write", path) }`},
		{"func Mkdir(path string,", `wasmfnReportPath("write", path)`},
		{"func Rename(from, to string)", `wasmfnReportPath("write", to)`},
		{"func Symlink(path, link string)", `wasmfnReportPath("write", link)`},
		{"func Chown(", `WasmfnReport("owner", "")`},
		{"func Fchown(", `WasmfnReport("owner", "")`},
		{"func Lchown(", `WasmfnReport("owner", "")`},
	},
	"syscall/net_wasip1.go":     {{"func Socket(", `WasmfnReport("socket", "")`}},
	"syscall/syscall_wasip1.go": {{"func StartProcess(", `WasmfnReport("process", "")`}},
	"time/zoneinfo_wasip1.go":   {{"func initLocal()", `if wasmfnLoadLocal() { return }`}},
}

const reportClient = `hooks.WasmfnReport("kubernetes", "")`

// clientHooks lists the hooks for each file of client-go, by import path and file name.
var clientHooks = map[string][]hook{
	clientGo + "/rest/config.go":                   {{"func InClusterConfig(", reportClient}},
	clientGo + "/rest/transport.go":                {{"func HTTPClientFor(", reportClient}},
	clientGo + "/tools/clientcmd/client_config.go": {{"func (config *inClusterClientConfig) Possible(", reportClient}},
	clientGo + "/tools/clientcmd/loader.go":        {{"func LoadFromFile(", reportClient}},
}

func (b *builder) hookStandardLibrary(o overlay, packages []goPackage) error {
	if err := requireHookedFiles(packages, standardHooks); err != nil {
		return fmt.Errorf("%s: %w", unsupportedGo, err)
	}
	for _, name := range slices.Sorted(maps.Keys(standardHooks)) {
		if err := b.addHooks(o, filepath.Join(b.goroot, "src", name), standardHooks[name]); err != nil {
			return fmt.Errorf("%s: %w", unsupportedGo, err)
		}
	}
	for importPath, source := range standardAdditions {
		if err := b.replace(o, filepath.Join(b.goroot, "src", importPath, "wasmfn.go"), []byte(source)); err != nil {
			return err
		}
	}
	return nil
}

func (b *builder) hookKubernetesClient(o overlay, packages []goPackage) error {
	const unsupported = "this version of client-go is not supported"
	if err := requireHookedFiles(packages, clientHooks); err != nil {
		return fmt.Errorf("%s: %w", unsupported, err)
	}
	for _, pkg := range packages {
		for _, name := range pkg.GoFiles {
			hooks := clientHooks[pkg.ImportPath+"/"+name]
			if hooks == nil {
				continue
			}
			if err := b.addHooks(o, filepath.Join(pkg.Dir, name), hooks); err != nil {
				return fmt.Errorf("%s: %w", unsupported, err)
			}
		}
	}
	return nil
}

// requireHookedFiles fails if a package is compiled without a file that has hooks, because the module would lack a denial.
func requireHookedFiles(packages []goPackage, hooksByFile map[string][]hook) error {
	for _, file := range slices.Sorted(maps.Keys(hooksByFile)) {
		for _, pkg := range packages {
			if pkg.ImportPath == path.Dir(file) && !slices.Contains(pkg.GoFiles, path.Base(file)) {
				return fmt.Errorf("expected %s among the compiled files of package %s", path.Base(file), pkg.ImportPath)
			}
		}
	}
	return nil
}

var packageClause = regexp.MustCompile(`(?m)^package \w+`)

// addHooks edits one file. The code of a hook can refer to package syscall as "hooks".
func (b *builder) addHooks(o overlay, path string, hooks []hook) error {
	source := string(o.read(path))
	for _, hook := range hooks {
		signature := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(hook.signature) + `[^{]*\{`)
		if !signature.MatchString(source) {
			return fmt.Errorf("expected %q in %s", hook.signature, path)
		}
		source = signature.ReplaceAllString(source, "$0 "+hook.code+";")
	}
	if strings.Contains(source, "hooks.WasmfnReport(") {
		source = packageClause.ReplaceAllString(source, `$0; import hooks "syscall"`)
	}
	return b.replace(o, path, []byte(source))
}
