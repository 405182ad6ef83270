// Package controller is a subcommand that does not compile for WASI.
package controller

import "syscall"

// Run would watch files.
func Run() error {
	_, err := syscall.InotifyInit()
	return err
}
