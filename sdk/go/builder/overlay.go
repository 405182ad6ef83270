//go:build ignore

// This program writes a file for `go build -overlay` that redirects the SDK's Serve and NewLogger to the wasmfn package,
// and starts main. It edits copies of the sources, and keeps their line numbers.
//
//	go run wasmfn/overlay.go <main package> <build tags> <output directory>
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	sdk        = "github.com/crossplane/function-sdk-go"
	sdkLogging = sdk + "/logging"
	alias      = "wasmfnOverlay"
	// Go runs the init functions of a package in the order of their file names.
	lastFile = "zzzzzzzz_wasmfn.go"
)

type goPackage struct {
	Dir, ImportPath  string
	GoFiles, Imports []string
}

// edits are the edited sources of some packages, by path.
type edits struct {
	sources map[string][]byte
	// Whether one of them calls Serve.
	serves bool
}

func main() {
	if err := writeOverlay(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func writeOverlay(mainPackage, tags, out string) error {
	adapter, err := goOutput("list", "./wasmfn")
	if err != nil {
		return err
	}
	moduleCache, err := goOutput("env", "GOMODCACHE")
	if err != nil {
		return err
	}
	listing, err := goOutput("list", "-deps", "-json=Dir,ImportPath,GoFiles,Imports", "-tags="+tags, mainPackage)
	if err != nil {
		return err
	}

	own, cached := edits{sources: map[string][]byte{}}, edits{sources: map[string][]byte{}}
	var pkg goPackage
	for decoder := json.NewDecoder(strings.NewReader(listing)); decoder.More(); {
		pkg = goPackage{}
		if err := decoder.Decode(&pkg); err != nil {
			return err
		}
		usesSDK := slices.Contains(pkg.Imports, sdk) || slices.Contains(pkg.Imports, sdkLogging)
		if !usesSDK || pkg.ImportPath == adapter || strings.HasPrefix(pkg.ImportPath+"/", sdk+"/") {
			continue
		}
		target := &own
		if strings.HasPrefix(pkg.Dir, filepath.Clean(moduleCache)+string(filepath.Separator)) {
			target = &cached
		}
		for _, name := range pkg.GoFiles {
			path := filepath.Join(pkg.Dir, name)
			source, hasServe, err := redirect(path, adapter)
			if err != nil {
				return err
			}
			if source != nil {
				target.sources[path] = source
			}
			target.serves = target.serves || hasServe
		}
	}
	sources := own.sources
	// build.go must relocate a dependency to edit it, so the module cache is edited only if necessary.
	if !own.serves {
		maps.Copy(sources, cached.sources)
	}
	if !own.serves && !cached.serves {
		return fmt.Errorf("package %s never calls Serve of %s: call wasmfn.Run in module.go instead of wasmfn.Main", mainPackage, sdk)
	}
	// The main package is listed after its dependencies.
	start := fmt.Sprintf("package main\n\nimport %s %q\n\nfunc init() { %[1]s.StartMain() }\n", alias, adapter)
	sources[filepath.Join(pkg.Dir, lastFile)] = []byte(start)

	replace := map[string]string{}
	for path, source := range sources {
		// The compiler names the copy in its errors.
		replace[path] = filepath.Join(out, path)
		if err := os.MkdirAll(filepath.Dir(replace[path]), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(replace[path], source, 0o600); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(out, "overlay.json"), overlay, 0o600)
}

// redirect returns the edited source of a file, or nil if it needs no edit.
func redirect(path, adapter string) (edited []byte, hasServe bool, err error) {
	source, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return nil, false, nil // Only an overlay has the file.
	}
	if err != nil {
		return nil, false, err
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, 0)
	if err != nil {
		return nil, false, err
	}
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		name := map[string]string{sdk: "function", sdkLogging: "logging"}[imported]
		if name != "" && spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
	}

	var result, trailer bytes.Buffer
	copied := 0
	replace := func(from, to token.Pos, text string) {
		result.Write(source[copied:files.PositionFor(from, false).Offset])
		result.WriteString(text)
		copied = files.PositionFor(to, false).Offset
	}
	replace(file.Name.End(), file.Name.End(), fmt.Sprintf("; import %s %q", alias, adapter))
	ast.Inspect(file, func(node ast.Node) bool {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		// An identifier with an object is a variable that shadows the import.
		owner, ok := selector.X.(*ast.Ident)
		if !ok || owner.Obj != nil || imports[owner.Name] == "" {
			return true
		}
		switch {
		case selector.Sel.Name == "Serve" && imports[owner.Name] == sdk:
			hasServe = true
			replace(selector.Pos(), selector.End(), fmt.Sprintf("%s.Serve[%s.ServeOption]", alias, owner.Name))
		case selector.Sel.Name == "NewLogger":
			replace(owner.Pos(), owner.End(), alias)
		default:
			return true
		}
		// The import must stay in use.
		fmt.Fprintf(&trailer, "\nvar _ = %s.NewLogger\n", owner.Name)
		return true
	})
	if trailer.Len() == 0 {
		return nil, false, nil
	}
	return slices.Concat(result.Bytes(), source[copied:], trailer.Bytes()), hasServe, nil
}

func goOutput(args ...string) (string, error) {
	command := exec.Command("go", args...)
	command.Env = append(os.Environ(), "GOOS=wasip1", "GOARCH=wasm")
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(output)), nil
}
