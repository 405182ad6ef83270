dependencies:
  crossplane: function-wasm
subcommands:
  render: render --include-full-xr --quiet --module-dir=out
