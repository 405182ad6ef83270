//go:build ignore

// The build edits sources through an overlay, so it changes no file.

package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// An overlay is the JSON file of `go build -overlay`.
type overlay struct{ Replace map[string]string }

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
	}
	return combined, b.routeTransports(combined)
}

func (o overlay) clone() overlay {
	return overlay{Replace: maps.Clone(o.Replace)}
}

// read returns a file as the compiler will see it. The compiler reports a file that cannot be read.
func (o overlay) read(path string) []byte {
	source, _ := os.ReadFile(cmp.Or(o.Replace[path], path))
	return source
}

// replace makes the build read text instead of the file at path.
func (b *builder) replace(o overlay, path string, text []byte) error {
	directory, err := os.MkdirTemp(b.work, "")
	if err != nil {
		return err
	}
	o.Replace[path] = filepath.Join(directory, filepath.Base(path))
	return os.WriteFile(o.Replace[path], text, 0o600)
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
	for file, replacement := range other.Replace {
		absolute, err := filepath.Abs(file)
		if err != nil {
			return err
		}
		if _, isReplaced := o.Replace[absolute]; isReplaced {
			return fmt.Errorf("-overlay in GOFLAGS replaces %s, which the build must edit", file)
		}
		o.Replace[absolute] = replacement
	}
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
		if err := b.replace(o, path, []byte(text)); err != nil {
			return err
		}
	}
	return nil
}

// relocateEdited returns a copy of the overlay that relocates each dependency with an edited file in the module cache,
// where overlays cannot replace files.
func (b *builder) relocateEdited(edits overlay, packages []goPackage) (overlay, error) {
	o := edits.clone()
	for _, pkg := range packages {
		isEdited := slices.ContainsFunc(pkg.GoFiles, func(name string) bool {
			return o.Replace[filepath.Join(pkg.Dir, name)] != ""
		})
		if !isEdited || !b.isInModuleCache(pkg.Dir) {
			continue
		}
		if err := b.relocate(o, pkg.Module, packages); err != nil {
			return overlay{}, err
		}
	}
	return o, nil
}

// relocate replaces a dependency with a directory that exists only in the overlay, and moves its edits there.
func (b *builder) relocate(o overlay, dependency goModule, packages []goPackage) error {
	// The file that gets the replace directive, and the directory that its paths are relative to.
	main := packages[len(packages)-1].Module
	editor, file, base := "mod", main.GoMod, main.Dir
	if b.workspace != "" {
		editor, file, base = "work", b.workspace, filepath.Dir(b.workspace)
	}
	// The path is relative because Go stores it in the module, and builds must be reproducible.
	relative := "./wasmfn/_overlay/" + dependency.Path
	root := filepath.Join(base, relative)
	o.Replace[filepath.Join(root, "go.mod")] = dependency.GoMod
	for _, pkg := range packages {
		if pkg.Module.Path != dependency.Path {
			continue
		}
		for _, name := range slices.Concat(pkg.GoFiles, pkg.EmbedFiles) {
			path := filepath.Join(pkg.Dir, name)
			o.Replace[filepath.Join(root, strings.TrimPrefix(path, dependency.Dir))] = cmp.Or(o.Replace[path], path)
			delete(o.Replace, path)
		}
	}
	replacement := fmt.Sprintf("-replace=%s@%s=%s", dependency.Path, dependency.Version, relative)
	text, err := b.command([]string{"GOFLAGS="}, editor, "edit", "-print", replacement, cmp.Or(o.Replace[file], file)).Output()
	if err != nil {
		return fmt.Errorf("go %s edit: %w", editor, err)
	}
	return b.replace(o, file, text)
}
