//go:build ignore

// The build lists the types that the function's own source names, for the built-in warm-up. The module looks them up by
// name among its linked types. A wrong or inaccessible name therefore cannot fail the build, and no dead code is linked.

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
)

const typeWarmUp = `package wasmfn

import (
	"reflect"
	"unsafe"
)

//go:linkname typesByString reflect.typesByString
func typesByString(string) []unsafe.Pointer

func init() {
	functionTypes = func() (found []reflect.Type) {
		for _, name := range %#v {
			for _, descriptor := range typesByString("*" + name[1]) {
				// An interface value consists of a type descriptor and a pointer.
				value := [2]unsafe.Pointer{descriptor}
				if t := reflect.TypeOf(*(*any)(unsafe.Pointer(&value))); t.Elem().PkgPath() == name[0] {
					found = append(found, t)
				}
			}
		}
		return found
	}
}
`

// A typeName is the PkgPath and the String of a reflect.Type.
type typeName = [2]string

func (b *builder) addTypeWarmUp(o overlay, packages []goPackage) error {
	const exportedLookup = "//go:linkname typesByString\nfunc typesByString(s string) []*abi.Type {"
	adapter := slices.IndexFunc(packages, func(pkg goPackage) bool {
		return pkg.isAdapter() && slices.Contains(pkg.GoFiles, "warm_up_types_wasip1.go")
	})
	if adapter < 0 || !fileContains(filepath.Join(b.goroot, "src/reflect/type.go"), exportedLookup) {
		return nil
	}
	var listed []typeName
	names := packageNames(packages)
	// The main package comes first, because the warm-up limits its memory.
	for _, pkg := range slices.Backward(functionPackages(packages)) {
		for _, name := range pkg.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), name, b.given.read(filepath.Join(pkg.Dir, name)), parser.ParseComments)
			// The compiler reports a syntax error. Generated files name every type of a provider.
			if err == nil && !ast.IsGenerated(file) {
				listed = appendTypeNames(listed, file, pkg, names)
			}
		}
	}
	return b.replace(o, filepath.Join(packages[adapter].Dir, "warm_up_lookup.go"), fmt.Appendf(nil, typeWarmUp, listed))
}

// appendTypeNames adds the identifiers in a file that may be types, unless they are already listed.
func appendTypeNames(listed []typeName, file *ast.File, pkg goPackage, packageNames map[string]string) []typeName {
	add := func(path, identifier string) {
		name := typeName{path, packageNames[path] + "." + identifier}
		if packageNames[path] == "main" {
			name[0] = "main"
		}
		if path != "" && !slices.Contains(listed, name) {
			listed = append(listed, name)
		}
	}
	imports := importsByName(file, packageNames)
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			if owner, ok := node.X.(*ast.Ident); ok {
				add(imports[owner.Name], node.Sel.Name)
			}
		case *ast.TypeSpec:
			add(pkg.ImportPath, node.Name.Name)
		}
		return true
	})
	// These are declared in another file of the package, which may be generated.
	for _, identifier := range file.Unresolved {
		if imports[identifier.Name] == "" && types.Universe.Lookup(identifier.Name) == nil {
			add(pkg.ImportPath, identifier.Name)
		}
	}
	return listed
}
