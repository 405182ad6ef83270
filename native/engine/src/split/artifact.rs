//! The artifact of a split component: the compiled code, the compiled state, the length of the latter
//! (8 bytes, little-endian) and [`MAGIC`]. ELF ignores trailing bytes, so the code is mapped as usual.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// An ordinary artifact ends with an ELF section header that wasmtime writes, never with these bytes.
const MAGIC: &[u8; 8] = b"wasmfnst";
const FOOTER_BYTES: u64 = 16;

/// Turns the compiled code of a split component into its artifact.
pub fn append_state(code: &mut Vec<u8>, state: &[u8]) {
    let footer = [(state.len() as u64).to_le_bytes(), *MAGIC];
    code.reserve_exact(state.len() + footer.as_flattened().len());
    code.extend_from_slice(state);
    code.extend_from_slice(footer.as_flattened());
}

/// The compiled state in the first `length` bytes of `artifact`; `None` when the component is not split.
pub(crate) fn read_state(artifact: &File, length: u64) -> io::Result<Option<Vec<u8>>> {
    let Some(end) = length.checked_sub(FOOTER_BYTES) else {
        return Ok(None);
    };
    let mut footer = [[0; 8]; 2];
    artifact.read_exact_at(footer.as_flattened_mut(), end)?;
    let [size, magic] = footer;
    if &magic != MAGIC {
        return Ok(None);
    }
    let size = u64::from_le_bytes(size);
    let start = end.checked_sub(size).ok_or(io::ErrorKind::InvalidData)?;
    let mut state = vec![0; usize::try_from(size).map_err(io::Error::other)?];
    artifact.read_exact_at(&mut state, start)?;
    Ok(Some(state))
}
