//go:build ignore

// The build omits the Kubernetes API types that only a client's scheme uses.

package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	clientGo      = "k8s.io/client-go"
	schemePackage = clientGo + "/kubernetes/scheme"
)

// clientPackages use client-go's scheme only to create or to use a Kubernetes client. The SDK imports some of them
// indirectly, and API types that have a webhook import the others.
var clientPackages = regexp.MustCompile(`^(?:k8s\.io/client-go/(?:discovery|tools/events|kubernetes/typed/\w+/\w+)` +
	`|sigs\.k8s\.io/controller-runtime/pkg/(?:cache|client|client/apiutil|cluster))$`)

// editRegister edits the register.go of a package whose initialization refers to Kubernetes API types. The linker can
// then drop the types that the function does not use, which halves the module.
func editRegister(importPath, source string) string {
	// The scheme neither imports nor registers any API group.
	if importPath == schemePackage {
		return groupLine.ReplaceAllString(source, "")
	}
	// The variables keep their values, but become static data, which is linked only if code uses it.
	source = strings.Replace(source, "= runtime.NewSchemeBuilder(addKnownTypes)\n", "= runtime.SchemeBuilder{addKnownTypes}\n", 1)
	return methodValue.ReplaceAllString(source, "= func(s *runtime.Scheme) error { return $1(s) }")
}

var (
	groupLine   = regexp.MustCompile(`(?m)^\t\w+(?: "k8s\.io/api/.*"|\.AddToScheme,)\r?$`)
	methodValue = regexp.MustCompile(`(?m)= (\w*SchemeBuilder\.AddToScheme)$`)
)

// canOmitAPITypes reports whether only clientPackages use client-go's scheme.
func canOmitAPITypes(packages []goPackage) bool {
	hasScheme := false
	for _, pkg := range packages {
		if slices.Contains(pkg.Imports, schemePackage) && !clientPackages.MatchString(pkg.ImportPath) {
			return false
		}
		hasScheme = hasScheme || pkg.ImportPath == schemePackage
	}
	return hasScheme
}

// omitAPITypes adds the edits of editRegister to the overlay.
func (b *builder) omitAPITypes(o overlay, packages []goPackage) error {
	for _, pkg := range packages {
		registersTypes := pkg.ImportPath == schemePackage || pkg.Module.Path == "k8s.io/api"
		if !registersTypes || !slices.Contains(pkg.GoFiles, "register.go") {
			continue
		}
		path := filepath.Join(pkg.Dir, "register.go")
		source := editRegister(pkg.ImportPath, string(o.read(path)))
		if err := b.replace(o, path, []byte(source)); err != nil {
			return err
		}
	}
	return nil
}
