//go:build ignore

// Go's linker removes unused methods, which are a third of a function's module. It keeps all exported ones if any code
// looks a method up by a name that is not constant. The build removes such lookups from the dependencies that nearly
// every function has, and reports any other.

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	descriptorFormatPackage = "google.golang.org/protobuf/internal/descfmt"
	// Since Go 1.26, this constant name keeps reflect's own method Methods, which looks up all others.
	methodsLookup = `.MethodByName("Methods")`
	// With -dumpdep, the linker appends this to each function with a dynamic lookup.
	lookupMarker = "<ReflectMethod>"
)

// editProtobuf removes methodsLookup from protobuf before 1.36.12.
func (b *builder) editProtobuf(o overlay, packages []goPackage) error {
	const context = "case protoreflect.ServiceDescriptor:\n\t\t\trs.Append(rv, []methodAndName{\n\t\t\t\t{"
	const lookup = context + "rv" + methodsLookup
	const methodValue = context + "reflect.ValueOf(t.Methods)"
	for _, pkg := range packages {
		if pkg.ImportPath != descriptorFormatPackage {
			continue
		}
		path := filepath.Join(pkg.Dir, "stringer.go")
		if source := string(o.read(path)); strings.Count(source, lookup) == 1 {
			return b.replace(o, path, []byte(strings.Replace(source, lookup, methodValue, 1)))
		}
	}
	return nil
}

// A linkGraph has one line "user -> symbol" for each linked symbol, in the order in which the linker found them.
type linkGraph []string

// splitLinkGraph separates the output of the linker's -dumpdep from the other output of `go build`.
func splitLinkGraph(output string) (graph linkGraph, messages string) {
	var others []string
	for line := range strings.Lines(output) {
		if strings.HasPrefix(line, "_ -> ") || graph != nil && strings.Contains(line, " -> ") {
			graph = append(graph, strings.TrimSuffix(line, "\n"))
		} else {
			others = append(others, line)
		}
	}
	// A heading with the main package's name precedes the linker's output.
	if last := len(others) - 1; graph != nil && last >= 0 && strings.HasPrefix(others[last], "# ") {
		others = others[:last]
	}
	return graph, strings.Join(others, "")
}

// firstLookup returns the first function with a dynamic lookup, followed by the chain of its users. Later lookups may
// be linked only because of the first.
func (g linkGraph) firstLookup() []string {
	at := slices.IndexFunc(g, func(edge string) bool { return strings.HasSuffix(edge, lookupMarker) })
	var chain []string
	wanted := ""
	for _, edge := range slices.Backward(g[:at+1]) {
		user, symbol, _ := strings.Cut(edge, " -> ")
		if chain == nil || symbol == wanted {
			chain = append(chain, symbol)
			wanted = user
		}
	}
	return chain
}

// noteUnusedMethods names the package that makes the linker keep unused methods, if there is one.
func noteUnusedMethods(graph linkGraph, o overlay, packages []goPackage) {
	var chain []goPackage
	for _, symbol := range graph.firstLookup() {
		if at := slices.IndexFunc(packages, func(pkg goPackage) bool { return pkg.defines(symbol) }); at >= 0 {
			chain = append(chain, packages[at])
		}
	}
	if chain == nil {
		return
	}
	if chain[0].ImportPath == "reflect" {
		if at := slices.IndexFunc(packages, o.hasMethodsLookup); at >= 0 {
			chain = []goPackage{packages[at]}
		}
	}
	cause := chain[0].ImportPath
	// Packages of the standard library have no module.
	if user := slices.IndexFunc(chain, func(pkg goPackage) bool { return pkg.Module.Path != "" }); user > 0 {
		cause += " (used by " + chain[user].ImportPath + ")"
	}
	fmt.Fprintf(os.Stderr, "note: %s looks up methods by reflection, so the linker keeps unused methods: "+
		"the module is larger, and takes longer to compile\n", cause)
}

func (p goPackage) defines(symbol string) bool {
	if p.Name == "main" {
		return strings.HasPrefix(symbol, "main.")
	}
	// Symbols escape the dots in the last element of an import path.
	last := strings.LastIndex(p.ImportPath, "/") + 1
	return strings.HasPrefix(symbol, p.ImportPath[:last]+strings.ReplaceAll(p.ImportPath[last:], ".", "%2e")+".")
}

func (o overlay) hasMethodsLookup(pkg goPackage) bool {
	return slices.ContainsFunc(pkg.GoFiles, func(name string) bool {
		return bytes.Contains(o.read(filepath.Join(pkg.Dir, name)), []byte(methodsLookup))
	})
}
