//go:build ignore

// The build reports where the module differs from the container.

package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// warn reports where the module will behave differently from the container.
func (b *builder) warn(packages []goPackage, output string) error {
	// checkPodAPIs has found no client in the function's own code, and a library may never create the one that it links.
	if !b.manifest.hasFallback("kubernetes") && fileContains(output, clientGo+"/rest.HTTPClientFor") {
		fmt.Fprintln(os.Stderr, "warning: a dependency contains a Kubernetes client, and a call fails if it creates one: "+
			"request resources from Crossplane with Requirements (see docs/migration-recipes.md)")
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

// maxCompilableMiB is the size of the largest module that a runtime with the default memory limit is known to compile.
const maxCompilableMiB = 104

func warnIfTooLarge(output string) error {
	info, err := os.Stat(output)
	if err != nil {
		return err
	}
	if size := float64(info.Size()) / (1 << 20); size > maxCompilableMiB {
		fmt.Fprintf(os.Stderr, "warning: the module has %.1f MiB, and a runtime with the default memory limit of 4Gi may fail "+
			"to compile more than %d MiB: if the binary has other subcommands, give the function its own main package "+
			"(see docs/migration.md); otherwise publish precompiled code, or raise the limit\n", size, maxCompilableMiB)
	}
	return nil
}

// variableReads match code that reads environment variables by a literal name. The group holds the names.
var variableReads = []*regexp.Regexp{
	regexp.MustCompile(`\bos\.(?:Getenv|LookupEnv)\("(\w+)"\)`),
	// The struct tags of kong, caarlos0/env and envconfig. A list holds more names, or options in lowercase.
	regexp.MustCompile("[ `]" + `env(?:config)?:"(\w+(?:,[A-Z]\w*)*)`),
	// kingpin, and viper with AutomaticEnv.
	regexp.MustCompile(`\.Envar\("(\w+)"\)`),
	regexp.MustCompile(`\bviper\.(?:Get\w*|IsSet)\("([A-Z][A-Z\d_]*)"\)`),
}

// noteUnrequestedVariables lists the environment variables that the function's code reads by a literal name, and that the
// manifest does not request.
func noteUnrequestedVariables(packages []goPackage, manifest manifest) {
	known := map[string]bool{}
	for _, variable := range podVariables {
		name, _, _ := strings.Cut(variable, "=")
		known[name] = true
	}
	for _, name := range manifest.variables {
		known[name] = true
	}
	for _, path := range functionSources(packages) {
		source, _ := os.ReadFile(path) // A file that only an overlay has is skipped.
		for index, line := range strings.Split(string(source), "\n") {
			for _, name := range variablesIn(line) {
				if !known[name] {
					known[name] = true
					fmt.Fprintf(os.Stderr, "note: %s:%d reads %s, which is unset in a module unless the step's env sets it, "+
						"or requires.env in wasmfn.yaml lists it\n", path, index+1, name)
				}
			}
		}
	}
}

// functionPackages lists the packages of the project, of its local dependencies, and of libraries that are built on the SDK.
func functionPackages(packages []goPackage) []goPackage {
	const sdk = "github.com/crossplane/function-sdk-go"
	isOwn := map[string]bool{}
	for _, pkg := range packages {
		module := pkg.Module
		usesSDK := slices.ContainsFunc(pkg.Imports, func(path string) bool { return strings.HasPrefix(path+"/", sdk+"/") })
		isOwn[module.Path] = isOwn[module.Path] || module.isLocal() || usesSDK && module.Path != sdk
	}
	return slices.DeleteFunc(slices.Clone(packages), func(pkg goPackage) bool {
		return !isOwn[pkg.Module.Path] || pkg.isAdapter()
	})
}

func functionSources(packages []goPackage) []string {
	var paths []string
	for _, pkg := range functionPackages(packages) {
		for _, name := range pkg.GoFiles {
			paths = append(paths, filepath.Join(pkg.Dir, name))
		}
	}
	return paths
}

func variablesIn(line string) []string {
	if strings.HasPrefix(strings.TrimSpace(line), "//") {
		return nil
	}
	var names []string
	for _, read := range variableReads {
		for _, match := range read.FindAllStringSubmatch(line, -1) {
			names = append(names, strings.Split(match[1], ",")...)
		}
	}
	return names
}
