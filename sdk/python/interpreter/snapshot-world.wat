;; Makes the function of snapshot.wat an export of the component. It is the encoding of this WIT:
;;
;;   package wasmfn:builder;
;;   world builder { export snapshot: func() -> bool; }
(component
  (@custom "wit-component-encoding" "\04\00")
  (type (export "builder")
    (component
      (export "wasmfn:builder/builder"
        (component
          (export "snapshot" (func (result bool))))))))
