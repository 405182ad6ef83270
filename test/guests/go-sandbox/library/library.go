// Package library stands for a dependency that probes for optional files, also before the adapter is initialized.
package library

import "os"

var _ = Read("/etc/library.yaml")

// Read returns the error of reading a file.
func Read(path string) error {
	_, err := os.ReadFile(path)
	return err
}
