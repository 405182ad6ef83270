package main

import (
	"archive/zip"
	"crypto/tls"
	"embed"
	html "html/template"
	"io"
	"io/fs"
	"io/ioutil"
	"mime"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"text/template"
	"time"

	"example.com/fn/early"
	"example.com/library"
)

//go:embed wasmfn.yaml
var embedded embed.FS

// fileAPIs each take a path.
var fileAPIs = map[string]func(path string) any{
	"os.Open":       func(path string) any { return errorOf(os.Open(path)) },
	"os.Lstat":      func(path string) any { return errorOf(os.Lstat(path)) },
	"os.ReadDir":    func(path string) any { return errorOf(os.ReadDir(path)) },
	"os.OpenRoot":   func(path string) any { return errorOf(os.OpenRoot(path)) },
	"fs.ReadFile":   func(path string) any { return errorOf(fs.ReadFile(os.DirFS(path), "a")) },
	"fs.WalkDir":    func(path string) any { return fs.WalkDir(os.DirFS(path), ".", ignoreEntry) },
	"ioutil":        func(path string) any { return errorOf(ioutil.ReadFile(path)) },
	"Glob":          func(path string) any { return errorOf(filepath.Glob(path + "/*.yaml")) },
	"WalkDir":       func(path string) any { return filepath.WalkDir(path, ignoreEntry) },
	"text/template": func(path string) any { return errorOf(template.ParseFiles(path)) },
	"html/template": func(path string) any { return errorOf(html.ParseGlob(path + "/*")) },
	"FuncMap":       func(path string) any { return callInTemplate(os.ReadFile, path) },
	"zip":           func(path string) any { return errorOf(zip.OpenReader(path)) },
	"keypair":       func(path string) any { return errorOf(tls.LoadX509KeyPair(path, path)) },
	"http.Dir":      func(path string) any { return errorOf(http.Dir(path).Open("a")) },
	"syscall":       func(path string) any { return errorOf(syscall.Open(path, 0, 0)) },
	"package":       func(path string) any { return early.Read(path) },
	"goroutine":     readInGoroutine,

	"library":  func(path string) any { return library.Read(path) },
	"remove":   func(path string) any { return os.RemoveAll(path) },
	"embedded": func(path string) any { return errorOf(template.ParseFS(embedded, path)) },
	"location": func(name string) any { return callInTemplate(time.LoadLocation, name) },
	"mime":     func(extension string) any { return mime.TypeByExtension(extension) },
	"LookPath": func(path string) any { return errorOf(exec.LookPath(path)) },
}

func ignoreEntry(string, fs.DirEntry, error) error { return nil }

func callInTemplate(function any, argument string) error {
	parsed := template.Must(template.New("").Funcs(template.FuncMap{"f": function}).Parse("{{f .}}"))
	return parsed.Execute(io.Discard, argument)
}

func readInGoroutine(path string) any {
	result := make(chan error)
	go func() { result <- errorOf(os.ReadFile(path)) }()
	return <-result
}
