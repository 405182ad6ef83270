// Package early stands for a library that is initialized before the adapter.
package early

import "os"

// Token is read at startup.
var Token = os.Getenv("EARLY")

func init() {
	if os.Getenv("STARTUP") == "early write" {
		_ = os.Mkdir("/cache", 0o700)
	}
}
