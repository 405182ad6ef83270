//go:build ignore

// The build finds where the function's own code uses something that only a pod has.

package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// A podAPI is a group of declarations that need a pod.
type podAPI struct {
	feature string
	// Matches an import path, a dot and a name.
	names       *regexp.Regexp
	explanation string
}

// podAPIs get a note, because the build cannot tell whether a call reaches them. A Kubernetes client is an error.
var podAPIs = []podAPI{
	{"kubernetes", anyOf(
		`k8s\.io/client-go/rest\.(InClusterConfig|HTTPClientFor|\w*RESTClientFor\w*)`,
		`k8s\.io/client-go/tools/clientcmd\.(BuildConfigFrom\w+|New\w+DeferredLoadingClientConfig)`,
		`k8s\.io/.*\.New\w*ForConfig\w*`,
		`sigs\.k8s\.io/controller-runtime(/pkg/client/config)?\.(GetConfig\w*|NewManager)`,
		`sigs\.k8s\.io/controller-runtime/pkg/(cache|client|cluster|manager)\.New(WithWatch)?`,
	), "a module has no access to the Kubernetes API: request resources from Crossplane with Requirements (see docs/migration-recipes.md)"},
	{"files", anyOf(
		`(os|io/ioutil)\.(DirFS|Lstat|Open|OpenFile|OpenInRoot|OpenRoot|ReadDir|ReadFile|Readlink|Stat)`,
		`path/filepath\.(Glob|Walk|WalkDir)`,
		`(text|html)/template\.Parse(Files|Glob)`,
		`(archive/zip\.OpenReader|crypto/tls\.LoadX509KeyPair|net/http\.Dir)`,
		`github\.com/(joho/godotenv\.(Load|Overload|Read)|spf13/viper\.(Read|Merge)InConfig|spf13/afero\.NewOsFs)`,
	), "a module has none of the pod's files: embed them with go:embed"},
	{"processes", anyOf(`os/exec\.LookPath`), "a module finds no programs"},
	{"apis", anyOf(
		`os\.(Executable|Gete?[gu]id|Hostname|User\w+Dir)`,
		`os/user\.(Current|Lookup\w*)`,
		`net\.Interface(s|Addrs|By\w+)`,
		`mime\.(ExtensionsByType|TypeByExtension)`,
		`runtime\.(GOARCH|GOOS)`,
	), "its result in a module differs from that in a pod"},
}

func anyOf(patterns ...string) *regexp.Regexp {
	return regexp.MustCompile(`^(?:` + strings.Join(patterns, "|") + `)$`)
}

// A use is a reference to a podAPI.
type use struct {
	api      podAPI
	selector *ast.SelectorExpr
}

// checkPodAPIs ignores the code that the linker has dropped, and the features for which the manifest has a fallback.
func (b *builder) checkPodAPIs(packages []goPackage, output string) error {
	module, err := os.ReadFile(output)
	if err != nil {
		return err
	}
	names, files := packageNames(packages), token.NewFileSet()
	for _, pkg := range functionPackages(packages) {
		for _, use := range linkedUses(files, pkg, names, module) {
			if b.manifest.hasFallback(use.api.feature) {
				continue
			}
			position := files.Position(use.selector.Pos())
			message := fmt.Sprintf("%s:%d uses %s, but %s",
				position.Filename, position.Line, types.ExprString(use.selector), use.api.explanation)
			if use.api.feature == "kubernetes" {
				return fmt.Errorf("%s\nIf the function is correct without its Kubernetes client, "+
					"add `fallbacks: [kubernetes]` to wasmfn.yaml.", message)
			}
			fmt.Fprintln(os.Stderr, "note:", message)
		}
	}
	return nil
}

func linkedUses(files *token.FileSet, pkg goPackage, packageNames map[string]string, module []byte) []use {
	var linked []use
	for _, name := range pkg.GoFiles {
		// Generated API types are large, and use no podAPI.
		if strings.HasPrefix(name, "zz_") {
			continue
		}
		file, err := parser.ParseFile(files, filepath.Join(pkg.Dir, name), nil, 0)
		if err != nil {
			continue // Only an overlay has the file.
		}
		imports := importsByName(file, packageNames)
		for _, declaration := range file.Decls {
			if uses := usesIn(declaration, imports); len(uses) > 0 && isLinked(module, pkg, declaration) {
				linked = append(linked, uses...)
			}
		}
	}
	return linked
}

func importsByName(file *ast.File, packageNames map[string]string) map[string]string {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		name := packageNames[importPath(spec)]
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = importPath(spec)
	}
	return imports
}

func usesIn(declaration ast.Decl, imports map[string]string) []use {
	var uses []use
	for node := range ast.Preorder(declaration) {
		selector, ok := node.(*ast.SelectorExpr)
		if !ok {
			continue
		}
		name := qualifiedName(selector, imports)
		for _, api := range podAPIs {
			if api.names.MatchString(name) {
				uses = append(uses, use{api, selector})
			}
		}
	}
	return uses
}

// qualifiedName returns the import path and the last name of pkg.Name or of pkg.New().Name, and otherwise "".
func qualifiedName(selector *ast.SelectorExpr, imports map[string]string) string {
	owner := selector.X
	for {
		call, isCall := owner.(*ast.CallExpr)
		if !isCall {
			break
		}
		callee, isSelector := call.Fun.(*ast.SelectorExpr)
		if !isSelector {
			return ""
		}
		owner = callee.X
	}
	// An identifier with an object is a variable that shadows the import.
	if name, ok := owner.(*ast.Ident); ok && name.Obj == nil && imports[name.Name] != "" {
		return imports[name.Name] + "." + selector.Sel.Name
	}
	return ""
}

// isLinked looks for a function in the module's table of names, which also has the inlined functions. Variables and init
// functions count as linked.
func isLinked(module []byte, pkg goPackage, declaration ast.Decl) bool {
	function, ok := declaration.(*ast.FuncDecl)
	if !ok || function.Name.Name == "init" {
		return true
	}
	directory, base := path.Split(pkg.ImportPath)
	prefix := directory + strings.ReplaceAll(base, ".", "%2e")
	if pkg.Name == "main" {
		prefix = "main"
	}
	return bytes.Contains(module, []byte("\x00"+prefix+"."+symbolPrefix(function)))
}

// symbolPrefix returns the linker's name for a function, up to its terminator or its type arguments.
func symbolPrefix(function *ast.FuncDecl) string {
	name := function.Name.Name
	if function.Type.TypeParams != nil {
		return name + "["
	}
	if function.Recv == nil {
		return name + "\x00"
	}
	receiver := types.ExprString(function.Recv.List[0].Type)
	if strings.HasPrefix(receiver, "*") {
		receiver = "(" + receiver + ")"
	}
	if generic, _, isGeneric := strings.Cut(receiver, "["); isGeneric {
		return generic + "["
	}
	return receiver + "." + name + "\x00"
}
