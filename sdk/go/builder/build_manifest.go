//go:build ignore

// The build uses two lists of wasmfn.yaml, which the CLI or else manifest.sh has read.

package main

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
)

type manifest struct {
	text      []byte
	fallbacks []string
	// The names of the variables in requires.env.
	variables []string
}

func (m manifest) hasFallback(feature string) bool {
	return slices.Contains(m.fallbacks, feature)
}

func (b *builder) readManifest() (m manifest, err error) {
	if m.text, err = b.readProjectFile("wasmfn.yaml"); err != nil {
		return m, err
	}
	if m.fallbacks, err = manifestField("FALLBACKS"); err != nil {
		return m, err
	}
	m.variables, err = manifestField("ENV")
	return m, err
}

func manifestField(field string) ([]string, error) {
	if values, isSet := os.LookupEnv("WASMFN_MANIFEST_" + field); isSet {
		return strings.Fields(values), nil
	}
	script, err := os.ReadFile("wasmfn/manifest.sh")
	if err != nil {
		return nil, err
	}
	values, err := exec.Command("bash", "-c", strings.ReplaceAll(string(script), "\r", ""), "manifest.sh", field).Output()
	var failure *exec.ExitError
	if errors.As(err, &failure) {
		return nil, errors.New(strings.TrimSpace(string(failure.Stderr)))
	}
	return strings.Fields(string(values)), err
}
