//! Work that fails outside the main call. It is added to sdk/rust/template, beside http_lib.rs.

use std::{panic, process, thread};

struct PanicsOnDrop;

impl Drop for PanicsOnDrop {
    fn drop(&mut self) {
        panic!("no region");
    }
}

pub fn run(name: &str) {
    match name {
        "panic" => panic!("no region"),
        "caughtPanic" => drop(panic::catch_unwind(|| panic!("no region"))),
        "drop" => drop(PanicsOnDrop),
        "exit" => process::exit(0),
        "abort" => process::abort(),
        "thread" => drop(thread::spawn(|| ())),
        _ => (),
    }
}
