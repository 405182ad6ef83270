// Package terraform stands for the large libraries of a provider's controller.
package terraform

// Schemas is filled at startup, so the linker cannot drop this package.
var Schemas = map[string]string{}

func init() { Schemas["Bucket"] = "marker-terraform" }
