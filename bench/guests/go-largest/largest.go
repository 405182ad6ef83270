package main

import (
	"os"
	"text/template"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
)

// Like go-large, with the size of the largest real function that was measured.
func init() {
	if text := os.Getenv("NEVER_SET"); text != "" {
		factory := informers.NewSharedInformerFactory(kubernetes.NewForConfigOrDie(nil), 0)
		_ = template.Must(template.New("").Parse(text)).Execute(os.Stderr, factory)
	}
}
