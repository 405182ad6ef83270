// Package early stands for a library that is initialized before the adapter.
package early

import "os"

// Token is read at startup.
var Token = os.Getenv("EARLY")

// Home is read at startup.
var Home, _ = os.UserHomeDir()

// A library may test whether it runs in a cluster, which is not a denial.
var _ = os.Getenv("KUBERNETES_SERVICE_HOST")

func init() {
	if os.Getenv("STARTUP") == "early cache" {
		_ = os.MkdirAll(Home+"/.cache/early", 0o700)
	}
	if os.Getenv("STARTUP") == "early write" {
		_ = os.Mkdir("/cache", 0o700)
	}
	if os.Getenv("STARTUP") == "early read" {
		_ = Read("/etc/function/region")
	}
}

// Read returns the error of reading a file. Unlike a library, this package is in the main module.
func Read(path string) error {
	_, err := os.ReadFile(path)
	return err
}
