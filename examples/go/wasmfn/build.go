//go:build ignore

// This program builds the module. It adds its own settings to those in GOFLAGS, routes every http.Transport through the
// runtime, omits unused Kubernetes API types, and explains build failures.
//
//	go run wasmfn/build.go <main package> <module.wasm>
package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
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
	Dir, ImportPath                        string
	GoFiles, CgoFiles, EmbedFiles, Imports []string
	Module                                 goModule
	Error                                  *struct{ Err string }
}

type goModule struct {
	Path, Version, Dir, GoMod string
	Main                      bool
}

// A builder runs one Go toolchain with the project's settings.
type builder struct {
	work, goroot, moduleCache, mainPackage, tags string
	// Whether a go.work file is in effect.
	isWorkspace bool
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
	// A rebuild mostly links, which is faster with fewer garbage collections. A first build keeps the default, to save
	// memory.
	if _, err := os.Stat(output); err == nil && os.Getenv("GOGC") == "" {
		os.Setenv("GOGC", "400")
	}
	b, err := newBuilder(work, mainPackage)
	if err != nil {
		return err
	}
	packages, err := b.list(wasi, "-deps", mainPackage)
	if err != nil {
		return err
	}
	if err := loadErrors(packages); err != nil {
		return err
	}
	if err := b.compile(packages, output); err != nil {
		return err
	}
	if err := recordAdapterVersion(output); err != nil {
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
	output, err := exec.Command("go", "env", "-json", "GOFLAGS", "GOMODCACHE", "GOROOT", "GOWORK").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	var env struct{ GOFLAGS, GOMODCACHE, GOROOT, GOWORK string }
	if err := json.Unmarshal(output, &env); err != nil {
		return nil, err
	}
	b := &builder{work: work, goroot: env.GOROOT, moduleCache: env.GOMODCACHE, mainPackage: mainPackage, flags: map[string]string{}}
	b.isWorkspace = env.GOWORK != "" && env.GOWORK != "off"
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
	if b.isInModuleCache(env.GOROOT) {
		b.goroot = filepath.Join(work, "goroot")
		return b, os.Symlink(env.GOROOT, b.goroot)
	}
	return b, nil
}

func (b *builder) isInModuleCache(path string) bool {
	return strings.HasPrefix(path, b.moduleCache+string(filepath.Separator))
}

func (b *builder) command(env []string, args ...string) *exec.Cmd {
	command := exec.Command(filepath.Join(b.goroot, "bin", "go"), args...)
	command.Env = slices.Concat(os.Environ(), []string{"GOROOT=" + b.goroot, "GOTOOLCHAIN=local"}, env)
	command.Stderr = os.Stderr
	return command
}

// list runs `go list`. With -deps, a package follows its dependencies.
func (b *builder) list(env []string, args ...string) ([]goPackage, error) {
	fields := "-json=Dir,ImportPath,GoFiles,CgoFiles,EmbedFiles,Imports,Module,Error"
	output, err := b.command(env, slices.Concat([]string{"list", "-e", fields, "-tags=" + b.tags}, args)...).Output()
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
	edits, err := b.requiredOverlay(packages)
	if err != nil {
		return err
	}
	if b.canOmitAPITypes(packages) {
		smaller, err := b.withRegisterEdits(edits, packages)
		if err != nil {
			return err
		}
		if err := b.goBuild(smaller, packages, output); err != nil {
			return err
		}
		// Every Kubernetes client has a RESTClient, and needs the complete scheme.
		if !fileContains(output, clientGo+"/rest.NewRESTClient") {
			return nil
		}
	}
	return b.goBuild(edits, packages, output)
}

func (b *builder) goBuild(edits overlay, packages []goPackage, output string) error {
	document, err := json.Marshal(edits)
	if err != nil {
		return err
	}
	overlayFile := filepath.Join(b.work, "overlay.json")
	if err := os.WriteFile(overlayFile, document, 0o600); err != nil {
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

// requiredOverlay combines the overlay in GOFLAGS with those for main and for net/http.
func (b *builder) requiredOverlay(packages []goPackage) (overlay, error) {
	main := packages[len(packages)-1]
	combined := overlay{Replace: map[string]string{}}
	if own := b.flags["overlay"]; own != "" {
		if err := combined.include(own); err != nil {
			return overlay{}, err
		}
	}
	runsMain := slices.ContainsFunc(main.GoFiles, func(name string) bool {
		return fileContains(filepath.Join(main.Dir, name), "wasmfn.Main(")
	})
	if runsMain {
		if b.command(nil, "run", "wasmfn/overlay.go", b.mainPackage, b.tags, b.work).Run() != nil {
			return overlay{}, errors.New("cannot redirect the SDK's Serve to the runtime")
		}
		if err := combined.include(filepath.Join(b.work, "overlay.json")); err != nil {
			return overlay{}, err
		}
		if err := b.relocateEdited(combined, packages); err != nil {
			return overlay{}, err
		}
	}
	return combined, b.routeTransports(combined)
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

const (
	clientGo      = "k8s.io/client-go"
	schemePackage = clientGo + "/kubernetes/scheme"
)

// clientPackages use client-go's scheme only to create a Kubernetes client. The SDK imports them indirectly.
var clientPackages = []string{
	clientGo + "/discovery",
	"sigs.k8s.io/controller-runtime/pkg/client",
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil",
}

// registerEdits edit the register.go of packages whose initialization refers to every Kubernetes API type. The linker
// can then drop the types that the function does not use, which halves the module.
var registerEdits = map[string]func(source string) string{
	// The scheme neither imports nor registers any API group.
	schemePackage: func(source string) string {
		return regexp.MustCompile(`(?m)^\t\w+(?: "k8s\.io/api/.*"|\.AddToScheme,)\r?$`).ReplaceAllString(source, "")
	},
	// The variables keep their values, but become static data, which is linked only if code uses it.
	"k8s.io/api/core/v1": strings.NewReplacer(
		"= runtime.NewSchemeBuilder(addKnownTypes)\n", "= runtime.SchemeBuilder{addKnownTypes}\n",
		"= SchemeBuilder.AddToScheme\n", "= func(s *runtime.Scheme) error { return SchemeBuilder.AddToScheme(s) }\n",
	).Replace,
}

// canOmitAPITypes reports whether only clientPackages use client-go's scheme, and whether the project is without
// settings that could conflict with the edits.
func (b *builder) canOmitAPITypes(packages []goPackage) bool {
	if b.isWorkspace || b.flags["modfile"] != "" || b.flags["overlay"] != "" {
		return false
	}
	hasScheme := false
	for _, pkg := range packages {
		if slices.Contains(pkg.Imports, schemePackage) && !slices.Contains(clientPackages, pkg.ImportPath) {
			return false
		}
		hasScheme = hasScheme || pkg.ImportPath == schemePackage
	}
	return hasScheme
}

// withRegisterEdits returns a copy of the overlay that also has registerEdits.
func (b *builder) withRegisterEdits(edits overlay, packages []goPackage) (overlay, error) {
	o := overlay{Replace: maps.Clone(edits.Replace)}
	for _, pkg := range packages {
		edit := registerEdits[pkg.ImportPath]
		if edit == nil || !slices.Contains(pkg.GoFiles, "register.go") {
			continue
		}
		path := filepath.Join(pkg.Dir, "register.go")
		source, err := os.ReadFile(path)
		if err != nil {
			return overlay{}, err
		}
		o.Replace[path] = filepath.Join(b.work, filepath.Base(pkg.Dir)+"-register.go")
		if err := os.WriteFile(o.Replace[path], []byte(edit(string(source))), 0o600); err != nil {
			return overlay{}, err
		}
	}
	return o, b.relocateEdited(o, packages)
}

// relocateEdited relocates each dependency that has an edited file in the module cache, where overlays cannot replace
// files.
func (b *builder) relocateEdited(o overlay, packages []goPackage) error {
	for _, pkg := range packages {
		isEdited := slices.ContainsFunc(pkg.GoFiles, func(name string) bool {
			return o.Replace[filepath.Join(pkg.Dir, name)] != ""
		})
		if !isEdited || !b.isInModuleCache(pkg.Dir) {
			continue
		}
		if err := b.relocate(o, pkg.Module, packages); err != nil {
			return err
		}
	}
	return nil
}

// relocate replaces a dependency with a directory that exists only in the overlay, and moves its edits there.
func (b *builder) relocate(o overlay, dependency goModule, packages []goPackage) error {
	main := packages[len(packages)-1].Module
	if b.isWorkspace || b.flags["modfile"] != "" {
		return fmt.Errorf("the build must edit a copy of %s, and cannot with go.work or -modfile: "+
			"set GOWORK=off, or replace that dependency with a local checkout", dependency.Path)
	}
	// The path is relative because Go stores it in the module, and builds must be reproducible.
	relative := "./wasmfn/_overlay/" + dependency.Path
	root := filepath.Join(main.Dir, relative)
	o.Replace[filepath.Join(root, "go.mod")] = dependency.GoMod
	for _, pkg := range packages {
		if pkg.Module.Path != dependency.Path {
			continue
		}
		for _, name := range slices.Concat(pkg.GoFiles, pkg.EmbedFiles) {
			file := filepath.Join(pkg.Dir, name)
			o.Replace[filepath.Join(root, strings.TrimPrefix(file, dependency.Dir))] = cmp.Or(o.Replace[file], file)
			delete(o.Replace, file)
		}
	}
	replacement := fmt.Sprintf("-replace=%s@%s=%s", dependency.Path, dependency.Version, relative)
	goMod, err := b.command(nil, "mod", "edit", "-print", replacement, cmp.Or(o.Replace[main.GoMod], main.GoMod)).Output()
	if err != nil {
		return fmt.Errorf("go mod edit: %w", err)
	}
	// Each edit has its own file, because an earlier overlay may be used again.
	o.Replace[main.GoMod] = filepath.Join(b.work, url.PathEscape(dependency.Path)+".mod")
	return os.WriteFile(o.Replace[main.GoMod], goMod, 0o600)
}

// recordAdapterVersion appends the custom section that `function-wasm module inspect` shows.
func recordAdapterVersion(output string) error {
	const name = "wasmfn.adapter"
	version, err := os.ReadFile("wasmfn/VERSION")
	if err != nil {
		return err
	}
	module, err := os.ReadFile(output)
	if err != nil {
		return err
	}
	// `go build` keeps an output that is up to date, which then still ends with the section of the last build.
	sizedName := append([]byte{byte(len(name))}, name...)
	if at := bytes.LastIndex(module, sizedName); at >= 2 && int(module[at-1]) == len(module)-at {
		module = module[:at-2]
	}
	content := append(sizedName, bytes.TrimSpace(version)...)
	module = append(binary.AppendUvarint(append(module, 0), uint64(len(content))), content...)
	// `module run --watch` must never read half a module.
	if err := os.WriteFile(output+".partial", module, 0o666); err != nil {
		return err
	}
	return os.Rename(output+".partial", output)
}

// warn reports where the module will behave differently from the container.
func (b *builder) warn(packages []goPackage, output string) error {
	// The SDK imports this package too, but the linker keeps the function only if code creates a client.
	if fileContains(output, "k8s.io/client-go/rest.HTTPClientFor") {
		fmt.Fprintln(os.Stderr, "warning: the module contains a Kubernetes client, but has no kubeconfig: "+
			"request resources from Crossplane with Requirements")
	}
	compiled := map[string][]string{}
	for _, pkg := range packages {
		if pkg.Module.Main && filepath.Base(pkg.Dir) != "wasmfn" {
			compiled[pkg.ImportPath] = pkg.GoFiles
		}
	}
	native, err := b.list([]string{"GOOS=linux"}, slices.Concat([]string{"-find"}, slices.Sorted(maps.Keys(compiled)))...)
	if err != nil {
		return err
	}
	for _, pkg := range native {
		for _, name := range slices.Concat(pkg.GoFiles, pkg.CgoFiles) {
			path := filepath.Join(pkg.Dir, name)
			if !slices.Contains(compiled[pkg.ImportPath], name) && !fileContains(path, "!wasip1") {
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
