package main

// This file sorts after module.go, and its init must still run before main.
func init() { registered = "scheme" }
