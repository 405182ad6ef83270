package main

import "github.com/alecthomas/kong"

// Links kong's parser, as the main of Crossplane's official template does.
func init() {
	parser := kong.Must(&struct{ Debug bool }{})
	_, err := parser.Parse(nil)
	parser.FatalIfErrorf(err)
}
