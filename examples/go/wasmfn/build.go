//go:build ignore

// This program builds the module. It adds its own settings to those in GOFLAGS, routes every http.Transport through the
// runtime, and explains build failures.
//
//	go run wasmfn/build.go <main package> <module.wasm>
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// grpcnotrace omits gRPC's debug pages, which would be a third of the module.
var moduleTags = []string{"timetzdata", "grpcnotrace"}

var wasi = []string{"GOOS=wasip1", "GOARCH=wasm"}

// An overlay is the JSON file of `go build -overlay`.
type overlay struct{ Replace map[string]string }

type goPackage struct {
	Dir, ImportPath            string
	GoFiles, CgoFiles, Imports []string
	Module                     struct{ Main bool }
	Error                      *struct{ Err string }
}

// A builder runs one Go toolchain with the project's settings.
type builder struct {
	work, goroot, mainPackage, tags string
	// The flags in GOFLAGS, by name. The same flag on the command line would replace them.
	flags map[string]string
}

func main() {
	if err := build(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func build(mainPackage, output string) error {
	work, err := os.MkdirTemp("", "wasmfn-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	b, err := newBuilder(work, mainPackage)
	if err != nil {
		return err
	}
	packages, err := b.list(wasi)
	if err != nil {
		return err
	}
	if err := loadErrors(packages); err != nil {
		return err
	}
	if err := b.compile(packages, output); err != nil {
		return err
	}
	if err := b.warn(packages, output); err != nil {
		return err
	}
	manifest, err := os.ReadFile("wasmfn.yaml")
	if err != nil {
		return err
	}
	noteUnrequestedVariables(packages, manifest)
	return os.WriteFile(filepath.Join(filepath.Dir(output), "wasmfn.yaml"), manifest, 0o666)
}

func newBuilder(work, mainPackage string) (*builder, error) {
	output, err := exec.Command("go", "env", "-json", "GOFLAGS", "GOMODCACHE", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	var env struct{ GOFLAGS, GOMODCACHE, GOROOT string }
	if err := json.Unmarshal(output, &env); err != nil {
		return nil, err
	}
	b := &builder{work: work, goroot: env.GOROOT, mainPackage: mainPackage, flags: map[string]string{}}
	for _, field := range regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`).FindAllStringSubmatch(env.GOFLAGS, -1) {
		name, value, _ := strings.Cut(strings.TrimLeft(strings.Join(field[1:], ""), "-"), "=")
		b.flags[name] = value
	}
	tags := strings.Fields(strings.ReplaceAll(b.flags["tags"], ",", " "))
	b.tags = strings.Join(append(tags, moduleTags...), ",")
	if mode := b.flags["buildmode"]; mode != "" && mode != "c-shared" {
		fmt.Fprintf(os.Stderr, "note: ignoring -buildmode=%s in GOFLAGS\n", mode)
	}
	// Go keeps the toolchains that it downloads in the module cache, where overlays cannot replace files.
	if strings.HasPrefix(env.GOROOT, env.GOMODCACHE+string(filepath.Separator)) {
		b.goroot = filepath.Join(work, "goroot")
		return b, os.Symlink(env.GOROOT, b.goroot)
	}
	return b, nil
}

func (b *builder) command(env []string, args ...string) *exec.Cmd {
	command := exec.Command(filepath.Join(b.goroot, "bin", "go"), args...)
	command.Env = slices.Concat(os.Environ(), []string{"GOROOT=" + b.goroot, "GOTOOLCHAIN=local"}, env)
	command.Stderr = os.Stderr
	return command
}

// list returns the dependencies of the main package, followed by that package.
func (b *builder) list(env []string) ([]goPackage, error) {
	fields := "-json=Dir,ImportPath,GoFiles,CgoFiles,Imports,Module,Error"
	output, err := b.command(env, "list", "-e", "-deps", fields, "-tags="+b.tags, b.mainPackage).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var pkg goPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, err
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}

func (b *builder) compile(packages []goPackage, output string) error {
	overlayFile, err := b.writeOverlay(packages[len(packages)-1])
	if err != nil {
		return err
	}
	ldflags := strings.TrimSpace(b.flags["ldflags"] + " -s -w")
	command := b.command(wasi, "build", "-buildmode=c-shared", "-trimpath", "-tags="+b.tags, "-ldflags="+ldflags,
		"-overlay="+overlayFile, "-o", output, b.mainPackage)
	var stderr bytes.Buffer
	command.Stderr = io.MultiWriter(os.Stderr, &stderr)
	if command.Run() == nil {
		return nil
	}
	var failures []error
	for _, pkg := range packages {
		if !pkg.Module.Main && strings.Contains(stderr.String(), "# "+pkg.ImportPath+"\n") {
			failures = append(failures, refusal(packages, pkg, pkg.ImportPath+" does not compile for WASI", portingRemedy))
		}
	}
	return errors.Join(append(failures, errors.New("go build failed"))...)
}

// writeOverlay combines the overlay in GOFLAGS with those for main and for net/http, and returns its path.
func (b *builder) writeOverlay(main goPackage) (string, error) {
	combined := overlay{Replace: map[string]string{}}
	path := filepath.Join(b.work, "overlay.json")
	if own := b.flags["overlay"]; own != "" {
		if err := combined.include(own); err != nil {
			return "", err
		}
	}
	runsMain := slices.ContainsFunc(main.GoFiles, func(name string) bool {
		return fileContains(filepath.Join(main.Dir, name), "wasmfn.Main(")
	})
	if runsMain {
		if b.command(nil, "run", "wasmfn/overlay.go", b.mainPackage, b.tags, b.work).Run() != nil {
			return "", errors.New("cannot redirect the SDK's Serve to the runtime")
		}
		if err := combined.include(path); err != nil {
			return "", err
		}
	}
	if err := b.routeTransports(combined); err != nil {
		return "", err
	}
	document, err := json.Marshal(combined)
	if err != nil {
		return "", err
	}
	return path, os.WriteFile(path, document, 0o600)
}

func (o overlay) include(path string) error {
	document, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var other overlay
	if err := json.Unmarshal(document, &other); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for file := range other.Replace {
		if _, isReplaced := o.Replace[file]; isReplaced {
			return fmt.Errorf("-overlay in GOFLAGS replaces %s, which the build must edit", file)
		}
	}
	maps.Copy(o.Replace, other.Replace)
	return nil
}

// routeTransports adds a hook to http.Transport.RoundTrip. The file that sets the hook replaces the one that would only
// reconfigure http.DefaultTransport.
func (b *builder) routeTransports(o overlay) error {
	const (
		call = "return t.roundTrip(req)"
		hook = `if WasmfnRoundTrip != nil && req.URL != nil && (req.URL.Scheme == "http" || req.URL.Scheme == "https") {
			return WasmfnRoundTrip(t, req)
		}; `
		declaration = "\nvar WasmfnRoundTrip func(*Transport, *Request) (*Response, error)\n"
		setter      = `package wasmfn; import "net/http"; func init() { http.WasmfnRoundTrip = roundTripWith }`
	)
	roundTrip := filepath.Join(b.goroot, "src/net/http/roundtrip.go")
	source, err := os.ReadFile(roundTrip)
	if err != nil || !bytes.Contains(source, []byte(call)) {
		return fmt.Errorf("this Go version is not supported: expected %q in %s", call, roundTrip)
	}
	for path, text := range map[string]string{
		roundTrip:                       strings.Replace(string(source), call, hook+call, 1) + declaration,
		"wasmfn/http_default_wasip1.go": setter,
	} {
		o.Replace[path] = filepath.Join(b.work, filepath.Base(path))
		if err := os.WriteFile(o.Replace[path], []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// warn reports where the module will behave differently from the container.
func (b *builder) warn(packages []goPackage, output string) error {
	// The SDK imports this package too, but the linker keeps the function only if code creates a client.
	if fileContains(output, "k8s.io/client-go/rest.HTTPClientFor") {
		fmt.Fprintln(os.Stderr, "warning: the module contains a Kubernetes client, but has no kubeconfig: "+
			"request resources from Crossplane with Requirements")
	}
	native, err := b.list([]string{"GOOS=linux"})
	if err != nil {
		return err
	}
	compiled := map[string][]string{}
	for _, pkg := range packages {
		compiled[pkg.ImportPath] = pkg.GoFiles
	}
	for _, pkg := range native {
		if !pkg.Module.Main || filepath.Base(pkg.Dir) == "wasmfn" {
			continue
		}
		for _, name := range slices.Concat(pkg.GoFiles, pkg.CgoFiles) {
			path := filepath.Join(pkg.Dir, name)
			if files, isUsed := compiled[pkg.ImportPath]; isUsed && !slices.Contains(files, name) && !fileContains(path, "!wasip1") {
				fmt.Fprintf(os.Stderr, "note: the module omits %s, which is compiled for Linux but not for WASI\n", path)
			}
		}
	}
	return nil
}

// noteUnrequestedVariables lists the environment variables that the project's code reads by a literal name, and that the
// manifest does not request.
func noteUnrequestedVariables(packages []goPackage, manifest []byte) {
	requested := regexp.MustCompile(`(?m)^[^#\n]*\bname["']?:\s*["']?(\w+)`)
	read := regexp.MustCompile(`\bos\.(?:Getenv|LookupEnv)\("(\w+)"\)`)
	// Only a native server needs certificates.
	known := map[string]bool{"TLS_SERVER_CERTS_DIR": true}
	for _, match := range requested.FindAllSubmatch(manifest, -1) {
		known[string(match[1])] = true
	}
	for _, pkg := range packages {
		if !pkg.Module.Main {
			continue
		}
		for _, file := range pkg.GoFiles {
			path := filepath.Join(pkg.Dir, file)
			source, _ := os.ReadFile(path) // A file that only an overlay has is skipped.
			for index, line := range strings.Split(string(source), "\n") {
				if strings.HasPrefix(strings.TrimSpace(line), "//") {
					continue
				}
				for _, match := range read.FindAllStringSubmatch(line, -1) {
					if name := match[1]; !known[name] {
						known[name] = true
						fmt.Fprintf(os.Stderr, "note: %s:%d reads %s, which is unset in a module unless requires.env in wasmfn.yaml lists it\n",
							path, index+1, name)
					}
				}
			}
		}
	}
}

const portingRemedy = "Upgrade or replace the dependency, or move your import to a file that begins with //go:build !wasip1."

// loadErrors explains each package that cannot be loaded.
func loadErrors(packages []goPackage) error {
	var failures []error
	reported := map[string]bool{}
	for _, pkg := range packages {
		if pkg.Error == nil || reported[pkg.Error.Err] {
			continue
		}
		reason, remedy := pkg.Error.Err, ""
		reported[reason] = true
		switch {
		case strings.Contains(reason, "build constraints exclude"):
			remedy = portingRemedy
		case strings.Contains(reason, "replacement directory"):
			remedy = "If it holds generated models, generate them first, for example with `crossplane project build`."
		case strings.Contains(reason, "NUL"):
			remedy = "If the file is UTF-16, save it as UTF-8."
		default:
			// The compiler reports other errors with their position.
			continue
		}
		failures = append(failures, refusal(packages, pkg, reason, remedy))
	}
	return errors.Join(failures...)
}

// refusal describes a failed package, with the shortest import chain from the main package.
func refusal(packages []goPackage, failed goPackage, reason, remedy string) error {
	imports := map[string][]string{}
	for _, pkg := range packages {
		imports[pkg.ImportPath] = pkg.Imports
	}
	main := packages[len(packages)-1].ImportPath
	chains := map[string]string{main: main}
	for queue := []string{main}; len(queue) > 0; queue = queue[1:] {
		for _, imported := range imports[queue[0]] {
			if chains[imported] == "" {
				chains[imported] = chains[queue[0]] + " -> " + imported
				queue = append(queue, imported)
			}
		}
	}
	return fmt.Errorf("%s\n  import chain: %s\n  %s", reason, chains[failed.ImportPath], remedy)
}

func fileContains(path, text string) bool {
	content, err := os.ReadFile(path)
	return err == nil && bytes.Contains(content, []byte(text))
}
