//go:build ignore

// The build reads two lists from wasmfn.yaml. It has no YAML library, and the runtime validates the file.

package main

import (
	"regexp"
	"slices"
	"strings"
)

// A manifest is the text of wasmfn.yaml.
type manifest string

var (
	yamlComment = regexp.MustCompile(`(?m)(?:^|[ \t])#.*`)
	nameField   = regexp.MustCompile(`\bname["']?\s*:\s*["']?(\w+)`)
	word        = regexp.MustCompile(`\w+`)
)

// field returns the text of a top-level field's value, without comments.
func (m manifest) field(name string) string {
	text := yamlComment.ReplaceAllString(strings.TrimPrefix(string(m), "\ufeff"), "")
	// The value continues on lines that are empty, are indented or begin a list item.
	match := regexp.MustCompile(`(?m)^["']?` + name + `["']? *:(.*(?:\n+[ \t\r-].*)*)`).FindStringSubmatch(text)
	if match == nil {
		return ""
	}
	return match[1]
}

func (m manifest) hasFallback(feature string) bool {
	return slices.Contains(word.FindAllString(m.field("fallbacks"), -1), feature)
}

// requestedNames returns the names of the requested variables, and those of their credentials.
func (m manifest) requestedNames() []string {
	var names []string
	for _, match := range nameField.FindAllStringSubmatch(m.field("requires"), -1) {
		names = append(names, match[1])
	}
	return names
}
