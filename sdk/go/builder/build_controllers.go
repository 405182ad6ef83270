//go:build ignore

// The build omits the controller code that Crossplane providers generate next to their API types. Through its imports,
// that code would add controller-runtime, client-go and Terraform's SDK to the module, which doubles its size.

package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// controllerMethods are the generated methods that only a provider's controllers and webhooks call. They get a body that
// panics. Their signatures stay, so every type implements the same interfaces as in the container.
var controllerMethods = []string{"ConvertFrom", "ConvertTo", "LateInitialize", "ResolveReferences"}

// controllerPackages call controllerMethods only in a running controller or webhook server.
var controllerPackages = regexp.MustCompile(`^(?:sigs\.k8s\.io/controller-runtime/pkg/webhook/conversion` +
	`|github\.com/crossplane/crossplane-runtime(?:/v\d+)?/pkg/reconciler/managed` +
	`|github\.com/crossplane/upjet(?:/v\d+)?/pkg/controller)$`)

// An omission is the result of removing the bodies of some methods.
type omission struct {
	// The earlier edits.
	base overlay
	// The edited files, by path.
	sources map[string][]byte
	// The number of parameters of each method that was found.
	methods map[string]int
	// The packages that main still imports.
	packages []goPackage
}

// omitControllerCode edits the controllerMethods that no other code calls, and returns the remaining packages.
func (b *builder) omitControllerCode(o overlay, packages []goPackage) ([]goPackage, error) {
	result, err := omitUncalledMethods(o, packages, controllerMethods)
	if err != nil {
		return nil, err
	}
	for path, source := range result.sources {
		if err := b.replace(o, path, source); err != nil {
			return nil, err
		}
	}
	return result.packages, nil
}

// omitUncalledMethods repeats its search after it keeps a method, because that method or its imports may call another.
func omitUncalledMethods(o overlay, packages []goPackage, methods []string) (omission, error) {
	result, err := omitMethods(o, packages, methods)
	if err != nil {
		return omission{}, err
	}
	calls := findCalls(result)
	if len(calls) == 0 {
		return result, nil
	}
	var uncalled []string
	for _, method := range methods {
		if calls[method] == "" {
			uncalled = append(uncalled, method)
			continue
		}
		fmt.Fprintf(os.Stderr, "note: the module keeps the providers' %s methods, because %s may call one; "+
			"their imports can double its size\n", method, calls[method])
	}
	return omitUncalledMethods(o, packages, uncalled)
}

// omitMethods edits the generated files of every package that main still imports after the edits.
func omitMethods(base overlay, packages []goPackage, methods []string) (omission, error) {
	result := omission{base: base, sources: map[string][]byte{}, methods: map[string]int{}}
	names := packageNames(packages)
	isImported := map[string]bool{packages[len(packages)-1].ImportPath: true}
	// In reverse, a package follows all that import it.
	for _, pkg := range slices.Backward(packages) {
		if !isImported[pkg.ImportPath] {
			continue
		}
		isEdited := false
		for _, name := range pkg.GoFiles {
			if !strings.HasPrefix(name, "zz_") {
				continue
			}
			path := filepath.Join(pkg.Dir, name)
			if err := result.edit(path, methods, names); err != nil {
				return omission{}, err
			}
			isEdited = isEdited || result.sources[path] != nil
		}
		if isEdited {
			pkg.Imports = result.importsOf(pkg)
		}
		for _, imported := range pkg.Imports {
			isImported[imported] = true
		}
		result.packages = append(result.packages, pkg)
	}
	slices.Reverse(result.packages)
	return result, nil
}

// edit replaces the bodies of the methods in a generated file, and removes the imports that only they used.
func (o omission) edit(path string, methods []string, packageNames map[string]string) error {
	files := token.NewFileSet()
	file := parseIfMentioned(files, path, o.read(path), methods)
	if file == nil || !ast.IsGenerated(file) {
		return nil
	}
	isEdited := false
	for _, declaration := range file.Decls {
		method, ok := declaration.(*ast.FuncDecl)
		if !ok || method.Recv == nil || !slices.Contains(methods, method.Name.Name) {
			continue
		}
		message := "the module's build omitted " + method.Name.Name + ", because it found no call of this method"
		method.Body = &ast.BlockStmt{List: []ast.Stmt{&ast.ExprStmt{X: &ast.CallExpr{
			Fun:  ast.NewIdent("panic"),
			Args: []ast.Expr{&ast.BasicLit{Kind: token.STRING, Value: strconv.Quote(message)}},
		}}}}
		o.methods[method.Name.Name] = method.Type.Params.NumFields()
		isEdited = true
	}
	if !isEdited {
		return nil
	}
	removeUnusedImports(file, packageNames)
	var source bytes.Buffer
	if err := format.Node(&source, files, file); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	o.sources[path] = source.Bytes()
	return nil
}

func removeUnusedImports(file *ast.File, packageNames map[string]string) {
	isUsed := map[string]bool{"_": true, ".": true}
	ast.Inspect(file, func(node ast.Node) bool {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			// An identifier with an object is a variable that shadows the import.
			if owner, ok := selector.X.(*ast.Ident); ok && owner.Obj == nil {
				isUsed[owner.Name] = true
			}
		}
		return true
	})
	for _, declaration := range file.Decls {
		imports, ok := declaration.(*ast.GenDecl)
		if !ok || imports.Tok != token.IMPORT {
			continue
		}
		imports.Specs = slices.DeleteFunc(imports.Specs, func(node ast.Spec) bool {
			spec := node.(*ast.ImportSpec)
			if spec.Name != nil {
				return !isUsed[spec.Name.Name]
			}
			return !isUsed[packageNames[importPath(spec)]]
		})
	}
}

// importsOf lists the imports of a package after the edits.
func (o omission) importsOf(pkg goPackage) []string {
	var imports []string
	for _, name := range pkg.GoFiles {
		// The compiler reports a syntax error.
		file, _ := parser.ParseFile(token.NewFileSet(), name, o.read(filepath.Join(pkg.Dir, name)), parser.ImportsOnly)
		for _, spec := range file.Imports {
			imports = append(imports, importPath(spec))
		}
	}
	return imports
}

// findCalls returns a position that may call it, for each omitted method that has one. It compares no types, so it also finds
// calls through an interface, and may find calls of unrelated methods.
func findCalls(o omission) map[string]string {
	methods := slices.Collect(maps.Keys(o.methods))
	calls := map[string]string{}
	if len(methods) == 0 {
		return calls
	}
	// The project's own packages come last, so that their positions are reported.
	for _, pkg := range o.packages {
		if pkg.Module.Path == "" || controllerPackages.MatchString(pkg.ImportPath) {
			continue
		}
		for _, name := range pkg.GoFiles {
			path, files := filepath.Join(pkg.Dir, name), token.NewFileSet()
			file := parseIfMentioned(files, path, o.read(path), methods)
			if file == nil {
				continue
			}
			for method, position := range o.callsIn(file) {
				calls[method] = fmt.Sprintf("%s:%d", path, files.Position(position).Line)
			}
		}
	}
	return calls
}

// callsIn finds where a file calls an omitted method, uses it as a value, or looks it up by reflection.
func (o omission) callsIn(file *ast.File) map[string]token.Pos {
	calls := map[string]token.Pos{}
	isUnrelated := map[ast.Node]bool{}
	ast.Inspect(file, func(node ast.Node) bool {
		if call, ok := node.(*ast.CallExpr); ok {
			isUnrelated[call.Fun] = hasFewerArguments(call, o.methods[selectedName(call.Fun)])
		}
		method := selectedName(node)
		if _, isOmitted := o.methods[method]; isOmitted && !isUnrelated[node] {
			calls[method] = node.Pos()
		}
		return true
	})
	return calls
}

func hasFewerArguments(call *ast.CallExpr, count int) bool {
	// In f(g()), g may return several values.
	if len(call.Args) == 1 {
		if _, isCall := call.Args[0].(*ast.CallExpr); isCall {
			return false
		}
	}
	return len(call.Args) < count
}

// selectedName returns Name for x.Name and for x.MethodByName("Name"), and otherwise "".
func selectedName(node ast.Node) string {
	switch node := node.(type) {
	case *ast.SelectorExpr:
		return node.Sel.Name
	case *ast.CallExpr:
		if selectedName(node.Fun) != "MethodByName" || len(node.Args) != 1 {
			return ""
		}
		if literal, ok := node.Args[0].(*ast.BasicLit); ok {
			return strings.Trim(literal.Value, "\"`")
		}
	}
	return ""
}

// read returns a file's source after the edits.
func (o omission) read(path string) []byte {
	if source := o.sources[path]; source != nil {
		return source
	}
	return o.base.read(path)
}

// parseIfMentioned returns nil if the source contains none of the names, or has a syntax error.
func parseIfMentioned(files *token.FileSet, path string, source []byte, names []string) *ast.File {
	if !slices.ContainsFunc(names, func(name string) bool { return bytes.Contains(source, []byte(name)) }) {
		return nil
	}
	file, err := parser.ParseFile(files, path, source, parser.ParseComments)
	if err != nil {
		return nil
	}
	return file
}

func importPath(spec *ast.ImportSpec) string {
	path, _ := strconv.Unquote(spec.Path.Value)
	return path
}
