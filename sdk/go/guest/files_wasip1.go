package wasmfn

import (
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
)

var (
	serviceAccountMounts = []string{"/var/run/secrets/kubernetes.io", "/run/secrets/kubernetes.io"}
	secretMounts         = []string{"/var/run/secrets", "/run/secrets", "/vault/secrets", "/mnt/secrets-store"}
	processStatistics    = []string{"/proc/self", "/sys/fs/cgroup"}
	devices              = []string{"/dev/null", "/dev/random", "/dev/stderr", "/dev/stdout", "/dev/urandom", "/dev/zero"}
	// These variables name files that a module does not need, or directories that libraries search.
	optionalPathVariables = []string{
		"CURL_CA_BUNDLE", "GOPATH", "GOROOT", "NODE_EXTRA_CA_CERTS", "PATH", "PWD", "REQUESTS_CA_BUNDLE", "SSL_CERT_DIR",
		"SSL_CERT_FILE", "TLS_SERVER_CERTS_DIR", "TMPDIR", "ZONEINFO",
	}
	// These packages open the path that their caller gives them, or only pass on a call. Others, such as time and mime,
	// probe for files of their own.
	filePackages = []string{
		"archive/zip", "crypto/tls", "html/template", "io/fs", "io/ioutil", "net/http", "os", "path/filepath", "reflect",
		"runtime", "syscall", "text/template",
	}
	// These functions do not read the path. checkWrite checks a new directory.
	nonReadingFunctions = []string{"os.MkdirAll", "os.Remove", "os.RemoveAll"}
)

// checkPath denies access to a file that the pod evidently has, or that the function's own code names. Any other file
// is only missing, because libraries probe for optional files.
func checkPath(file string) {
	switch {
	case isWithin(file, "/tmp"):
		usedTmp = true
	case file == "/":
		// This is the working directory, which contains only /tmp.
		usedTmp = true
		checkOwnAccess(file)
	case isWithin(file, serviceAccountMounts...):
		deny("kubernetes", "the function reads the pod's service account, but "+noCluster)
	case isWithin(file, devices...):
		deny("files", "a module has no devices in /dev: use crypto/rand, io.Discard or os.Stderr")
	default:
		if name := variableNaming(file); name != "" {
			deny("files", name+" names a path, but a module has no files: use go:embed, or a step credential (see docs/migration-recipes.md)")
		} else if isWithin(file, secretMounts...) {
			deny("files", "a module has no mounted secrets or identity tokens: use a step credential (see docs/migration-recipes.md)")
		} else {
			checkOwnAccess(file)
		}
	}
}

// checkOwnAccess denies the access if the main module called a file API itself. It exempts the home directory, which is
// normally empty in a pod, and the server's certificates and process statistics, which a response does not depend on.
func checkOwnAccess(file string) {
	frames := callerFrames()
	caller := slices.IndexFunc(frames, func(frame runtime.Frame) bool {
		return !slices.Contains(filePackages, path.Dir(frame.File)) || slices.Contains(nonReadingFunctions, frame.Function)
	})
	if caller < 0 || !isProgram(frames[caller]) || !isInMainModule(frames[caller].File) {
		return
	}
	if !isWithin(file, os.Getenv("HOME"), os.Getenv("TLS_SERVER_CERTS_DIR")) && !isWithin(file, processStatistics...) {
		deny("files", "a module has none of the pod's files: use go:embed, or the step's config or env")
	}
}

func checkWrite(file string) {
	switch {
	case isWithin(file, devices...):
		// checkPath has a more specific reason.
	case isWithin(file, "/tmp"):
		if !hasTmp() {
			deny("files", "the module has no /tmp: set requires.filesystem.privateTmp in wasmfn.yaml")
		}
	case isWithin(file, os.TempDir()):
		deny("files", "TMPDIR is outside /tmp, where a module cannot write: remove the variable")
	case isInDefaultHome(file) && !isInMainModule(callerPosition()):
		// Libraries try to create caches there. That normally fails in a pod too, which Crossplane runs as another user.
	default:
		deny("files", "a module cannot write outside /tmp: write there, and set requires.filesystem.privateTmp in wasmfn.yaml")
	}
}

// isInDefaultHome includes the parent of HOME, which os.MkdirAll creates first.
func isInDefaultHome(file string) bool {
	const home = "/home/nonroot"
	return (isWithin(file, home) || file == path.Dir(home)) && os.Getenv("HOME") == home
}

// variableNaming returns a variable that the function has read, and whose value is the file or one of its directories.
func variableNaming(file string) string {
	for _, name := range usedVariableNames() {
		if slices.Contains(optionalPathVariables, name) || strings.HasSuffix(name, "HOME") || strings.HasPrefix(name, "XDG_") {
			continue
		}
		// Reading it here would count as the function's own read.
		if name == clusterVariable {
			continue
		}
		// A relative value must match exactly, because most values are not paths.
		if value := os.Getenv(name); isWithin(file, value) || file == path.Join("/", value) {
			return name
		}
	}
	return ""
}

// isWithin reports whether an absolute path is one of the locations, or below one. The root contains nothing.
func isWithin(file string, locations ...string) bool {
	return slices.ContainsFunc(locations, func(location string) bool {
		return strings.HasPrefix(file+"/", path.Clean(location)+"/")
	})
}
