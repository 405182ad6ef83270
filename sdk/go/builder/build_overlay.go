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
	"regexp"
	"slices"
	"strings"
)

// An overlay is the JSON file of `go build -overlay`.
type overlay struct{ Replace map[string]string }

// useOverlays applies the overlay files, and the one in GOFLAGS, to every later go command.
func (b *builder) useOverlays(files []string, goflags string) error {
	if own := b.flags["overlay"]; own != "" {
		files = append(files, own)
	}
	b.given = overlay{Replace: map[string]string{}}
	for _, file := range files {
		if err := b.given.include(file); err != nil {
			return err
		}
	}
	combined := filepath.Join(b.work, "given.json")
	if err := b.given.write(combined); err != nil {
		return err
	}
	return os.Setenv("GOFLAGS", fmt.Sprintf(`%s "-overlay=%s"`, goflags, combined))
}

func (b *builder) readProjectFile(name string) ([]byte, error) {
	path, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(cmp.Or(b.given.Replace[path], name))
}

// requiredOverlay combines the given overlays with those for main and for the standard library.
func (b *builder) requiredOverlay(packages []goPackage) (overlay, error) {
	main := packages[len(packages)-1]
	combined := b.given.clone()
	runsMain := slices.ContainsFunc(main.GoFiles, func(name string) bool {
		return bytes.Contains(b.given.read(filepath.Join(main.Dir, name)), []byte("wasmfn.Main("))
	})
	if runsMain {
		if err := b.redirectServe(); err != nil {
			return overlay{}, err
		}
		if err := combined.include(filepath.Join(b.work, "overlay.json")); err != nil {
			return overlay{}, err
		}
	}
	if err := b.finishStartup(combined, packages); err != nil {
		return overlay{}, err
	}
	return combined, b.hookStandardLibrary(combined, packages)
}

// exitStatus matches the lines that follow the cause of a go command's failure.
var exitStatus = regexp.MustCompile(`(?m)^(?:go \w+: )?exit status \d+\n`)

// redirectServe runs overlay.go, and returns its message as the error.
func (b *builder) redirectServe() error {
	var stderr strings.Builder
	command := b.command(nil, "run", "wasmfn/overlay.go", b.mainPackage, b.tags, b.work)
	command.Stderr = &stderr
	if err := command.Run(); err != nil {
		cause := strings.TrimSpace(exitStatus.ReplaceAllString(stderr.String(), ""))
		return errors.New(cmp.Or(cause, err.Error()))
	}
	return nil
}

func (o overlay) write(path string) error {
	document, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return os.WriteFile(path, document, 0o600)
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

// finishStartup adds a last init function, which calls the adapter's FinishStartup.
func (b *builder) finishStartup(o overlay, packages []goPackage) error {
	// Go runs init functions in the order of their file names. This one follows that of overlay.go, which starts main.
	const name = "zzzzzzzzz_wasmfn.go"
	adapter := slices.IndexFunc(packages, goPackage.isAdapter)
	if adapter < 0 {
		return nil
	}
	source := fmt.Sprintf(`package main

import wasmfnOverlay %q

var _ = wasmfnOverlay.RequestVariables(%#v...)

func init() { wasmfnOverlay.FinishStartup() }
`, packages[adapter].ImportPath, b.manifest.variables)
	return b.replace(o, filepath.Join(packages[len(packages)-1].Dir, name), []byte(source))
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
