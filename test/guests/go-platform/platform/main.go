// One binary holds a platform's function and its controller.
package main

import (
	"log"
	"os"

	"example.com/function-greeter/controller"
	"example.com/function-greeter/storage"
	"example.com/function-wasm-test/common"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "function" {
		log.Fatal(common.Serve(os.Args[2:], storage.New))
	}
	log.Fatal(controller.Run())
}
