//go:build ignore

// The build refuses to embed a developer's local settings, because a module is published.

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	// These files are never embedded, unless they are samples.
	localSettings = regexp.MustCompile(`(?i)(?:^|/)\.(?:env(?:[._-][^/]*)?|envrc|netrc|git-credentials|aws|kube|ssh)(?:/|$)`)
	sampleFile    = regexp.MustCompile(`[._-](?:dist|example|sample|template|tmpl|tpl)$`)
	// These files are not embedded if Git ignores them. Other ignored files may be generated.
	possibleSettings = regexp.MustCompile(`(?:^|/)\.|\.env$|\.local(?:\.\w+)?$`)
)

func checkEmbeddedFiles(packages []goPackage) error {
	for _, pkg := range packages {
		if !pkg.Module.isLocal() || len(pkg.EmbedFiles) == 0 {
			continue
		}
		ignored := ignoredEmbeds(pkg)
		for _, name := range pkg.EmbedFiles {
			isSettings := localSettings.MatchString(name) || slices.Contains(ignored, name) && possibleSettings.MatchString(name)
			if isSettings && !sampleFile.MatchString(name) {
				return fmt.Errorf("go:embed would publish the local file %s in the module: move the file, or narrow the pattern; "+
					"settings belong in the step's env, and secrets in a credential", filepath.Join(pkg.Dir, name))
			}
		}
		for _, name := range ignored {
			fmt.Fprintf(os.Stderr, "note: the module embeds %s, which Git ignores\n", filepath.Join(pkg.Dir, name))
		}
	}
	return nil
}

// ignoredEmbeds returns the embedded files that Git ignores, unless it ignores the whole package.
func ignoredEmbeds(pkg goPackage) []string {
	command := exec.Command("git", "-C", pkg.Dir, "check-ignore", "--stdin", "-z")
	command.Stdin = strings.NewReader(strings.Join(slices.Concat(pkg.GoFiles, pkg.EmbedFiles), "\x00"))
	output, _ := command.Output() // It fails without Git, outside a repository, and if nothing is ignored.
	ignored := strings.Split(string(output), "\x00")
	isKept := func(name string) bool { return !slices.Contains(ignored, name) }
	if !slices.ContainsFunc(pkg.GoFiles, isKept) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(pkg.EmbedFiles), isKept)
}
