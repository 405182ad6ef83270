package main

import (
	"os"
	"text/template"

	apps "k8s.io/client-go/kubernetes/typed/apps/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	extensions "k8s.io/client-go/kubernetes/typed/extensions/v1beta1"
	networking "k8s.io/client-go/kubernetes/typed/networking/v1"
	resource "k8s.io/client-go/kubernetes/typed/resource/v1"
	storage "k8s.io/client-go/kubernetes/typed/storage/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// Gives the template the size of a real function, with code that never runs. As in most of those, a use of
// reflect.Value.MethodByName, here by text/template, makes the linker keep every exported method.
func init() {
	if text := os.Getenv("NEVER_SET"); text != "" {
		config, _ := clientcmd.BuildConfigFromFlags(text, text)
		_ = template.Must(template.New("").Parse(text)).Execute(os.Stderr, []any{
			apps.NewForConfigOrDie(config), core.NewForConfigOrDie(config),
			extensions.NewForConfigOrDie(config), networking.NewForConfigOrDie(config),
			resource.NewForConfigOrDie(config), storage.NewForConfigOrDie(config),
		})
	}
}
