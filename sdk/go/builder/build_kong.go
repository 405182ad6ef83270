//go:build ignore

// kong, the official template's flag parser, looks up hooks by variable names, and loops over all methods to find those
// named Provide…. The build replaces both with lookups by constant names; build_methods.go says why. Code that it does
// not recognize stays unchanged, so the linker then keeps every method.

package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const kongPackage = "github.com/alecthomas/kong"

var (
	valueLookup  = regexp.MustCompile(`(\bmethod :?= |\breturn )(value|value\.Addr\(\))\.MethodByName\(name\)`)
	typeLookup   = regexp.MustCompile(`(, ok := )t\.MethodByName\(name\)`)
	providerLoop = regexp.MustCompile(`(t := p\.Type\(\)\s+for i := 0; i < )p\.NumMethod\(\)` +
		`(; i\+\+ \{\s+methodt := )t\.Method\(i\)` +
		`(\s+if strings\.HasPrefix\(methodt\.Name, "Provide"\) \{\s+method := )p\.Method\(i\)` +
		`(\s+if err := methodBinds\.addProvider\(.*\s+return .*\s+\}\s+\}\s+\})`)
)

// constantLookups takes the cases of the two switch statements, and the providers' names.
const constantLookups = `
func wasmfnMethod(x reflect.Value, name string) reflect.Value {
	switch name {%[1]s
	}
	panic("the module omits the method " + name)
}

func wasmfnTypeMethod(x reflect.Type, name string) (reflect.Method, bool) {
	switch name {%[1]s
	}
	panic("the module omits the method " + name)
}

func wasmfnProviders(x reflect.Type) (found []reflect.Method) {
	for _, name := range (%#[2]v) {
		if method, ok := wasmfnTypeMethod(x, name); ok {
			found = append(found, method)
		}
	}
	return found
}
`

// editKong keeps the line numbers.
func (b *builder) editKong(o overlay, packages []goPackage) error {
	at := slices.IndexFunc(packages, func(pkg goPackage) bool { return pkg.ImportPath == kongPackage })
	if at < 0 {
		return nil
	}
	kong := packages[at]
	sources := map[string]string{}
	for _, name := range kong.GoFiles {
		sources[name] = string(o.read(filepath.Join(kong.Dir, name)))
	}
	hooks, isComplete := lookedUpNames(sources)
	if !isComplete || !strings.Contains(sources["callbacks.go"], `"reflect"`) {
		return nil
	}

	providers := providerNames(o, packages)
	names := slices.Concat(hooks, providers)
	slices.Sort(names)
	cases := ""
	for _, name := range slices.Compact(names) {
		cases += fmt.Sprintf("\n\tcase %q:\n\t\treturn x.MethodByName(%[1]q)", name)
	}
	sources["callbacks.go"] += fmt.Sprintf(constantLookups, cases, providers)
	for name, source := range sources {
		source = valueLookup.ReplaceAllString(source, "${1}wasmfnMethod($2, name)")
		source = typeLookup.ReplaceAllString(source, "${1}wasmfnTypeMethod(t, name)")
		source = providerLoop.ReplaceAllString(source,
			"${1}len(wasmfnProviders(t))${2}wasmfnProviders(t)[i]${3}wasmfnMethod(p, methodt.Name)$4")
		if err := b.replace(o, filepath.Join(kong.Dir, name), []byte(source)); err != nil {
			return err
		}
	}
	return nil
}

// lookedUpNames returns the string literals that a package passes to MethodByName, directly or as the last argument of
// its unexported functions. The list is incomplete if a name can come from anywhere else.
func lookedUpNames(sources map[string]string) (names []string, isComplete bool) {
	var declarations []ast.Decl
	for name, source := range sources {
		file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
		if err != nil {
			return nil, false
		}
		declarations = append(declarations, file.Decls...)
	}
	lookups := []string{"MethodByName"}
	for i := 0; i < len(lookups); i++ {
		for _, declaration := range declarations {
			for _, argument := range lastArguments(declaration, lookups[i]) {
				if literal, isLiteral := argument.(*ast.BasicLit); isLiteral {
					name, _ := strconv.Unquote(literal.Value)
					names = append(names, name)
					continue
				}
				function, isFunction := declaration.(*ast.FuncDecl)
				if !isFunction || function.Name.IsExported() || !isLastParameter(argument, function) {
					return nil, false
				}
				if !slices.Contains(lookups, function.Name.Name) {
					lookups = append(lookups, function.Name.Name)
				}
			}
		}
	}
	return names, true
}

// lastArguments returns the last argument of each call to a function or method, and nil for each other use of it.
func lastArguments(declaration ast.Decl, callee string) (arguments []ast.Expr) {
	calls := map[token.Pos]ast.Expr{}
	var declared *ast.Ident
	for node := range ast.Preorder(declaration) {
		switch node := node.(type) {
		case *ast.FuncDecl:
			declared = node.Name
		case *ast.CallExpr:
			if len(node.Args) > 0 {
				calls[node.Fun.End()] = node.Args[len(node.Args)-1]
			}
		case *ast.Ident:
			if node.Name == callee && node != declared {
				arguments = append(arguments, calls[node.End()])
			}
		}
	}
	return arguments
}

// isLastParameter reports whether an expression is the function's last parameter, with the value that the caller passed.
func isLastParameter(expression ast.Expr, function *ast.FuncDecl) bool {
	variable, isVariable := expression.(*ast.Ident)
	parameters := function.Type.Params.List
	if !isVariable || len(parameters) == 0 {
		return false
	}
	last := parameters[len(parameters)-1].Names
	if len(last) != 1 || last[0].Name != variable.Name {
		return false
	}
	// Any use other than as an argument or an index might assign or shadow it.
	var reads []ast.Expr
	for node := range ast.Preorder(function.Body) {
		switch node := node.(type) {
		case *ast.CallExpr:
			reads = append(reads, node.Args...)
		case *ast.IndexExpr:
			reads = append(reads, node.Index)
		case *ast.Ident:
			if node.Name == variable.Name && !slices.Contains(reads, ast.Expr(node)) {
				return false
			}
		}
	}
	return true
}

// providerNames returns the names of the program's methods that start with Provide, in the order of reflection.
func providerNames(o overlay, packages []goPackage) []string {
	const prefix = "Provide"
	names := map[string]bool{}
	for _, pkg := range packages {
		for _, file := range pkg.GoFiles {
			source := o.read(filepath.Join(pkg.Dir, file))
			if !bytes.Contains(source, []byte(prefix)) {
				continue
			}
			var tokens scanner.Scanner
			tokens.Init(token.NewFileSet().AddFile(file, -1, len(source)), source, nil, 0)
			for previous := token.ILLEGAL; previous != token.EOF; {
				_, kind, text := tokens.Scan()
				// A method's name follows its receiver. So may a result type, whose name is harmless in the list.
				if previous == token.RPAREN && kind == token.IDENT && strings.HasPrefix(text, prefix) {
					names[text] = true
				}
				previous = kind
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}
