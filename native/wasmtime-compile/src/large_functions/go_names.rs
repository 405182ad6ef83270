//! Reads a function's name from Go's line table (`pclntab`), because a stripped module has no name section.
//! The layout is that of `pcHeader` and `_func` in Go's runtime, since Go 1.20.

use wasmparser::{Data, DataKind, DataSectionReader, Operator};

use super::MAX_NAME_CHARS;

/// The magic number, padding, the instruction size and the pointer size.
pub(super) const HEADER: [u8; 8] = [0xf1, 0xff, 0xff, 0xff, 0, 0, 1, 8];
/// Offsets of the header's fields.
pub(super) const COUNT_FIELD: u64 = 8;
pub(super) const NAMES_FIELD: u64 = 32;
pub(super) const FUNCTIONS_FIELD: u64 = 64;
/// Go's linker writes no more than this.
const MAX_SEGMENTS: usize = 100_000;

/// The initial memory: the address and content of each data segment, in ascending order.
struct Memory<'a>(Vec<(u64, &'a [u8])>);

/// `position` is that in the code section. The table lists the functions in the same order.
pub(super) fn name_of(section: DataSectionReader<'_>, position: u32) -> Option<String> {
    let segments = section.into_iter().take(MAX_SEGMENTS);
    let mut memory = Memory(segments.map_while(|data| placed(&data.ok()?)).collect());
    memory.0.sort_by_key(|(address, _)| *address);
    let header = memory.find(&HEADER)?;
    if u64::from(position) >= memory.word(header + COUNT_FIELD) {
        return None;
    }
    let names = header + memory.word(header + NAMES_FIELD);
    let functions = header + memory.word(header + FUNCTIONS_FIELD);
    // An entry of the table and a function's record both begin with its address.
    let record = functions + memory.word(functions + 8 * u64::from(position) + 4);
    let start = names + memory.word(record + 4);
    let name: Vec<u8> = (start..)
        .take(MAX_NAME_CHARS)
        .map(|address| memory.byte(address))
        .take_while(|&byte| byte != 0)
        .collect();
    (!name.is_empty()).then(|| String::from_utf8_lossy(&name).into_owned())
}

fn placed<'a>(segment: &Data<'a>) -> Option<(u64, &'a [u8])> {
    let DataKind::Active { offset_expr, .. } = &segment.kind else {
        return None;
    };
    match offset_expr.get_operators_reader().read().ok()? {
        Operator::I32Const { value } => Some((value.cast_unsigned().into(), segment.data)),
        _ => None,
    }
}

impl Memory<'_> {
    fn find(&self, wanted: &[u8]) -> Option<u64> {
        self.0.iter().find_map(|(address, bytes)| {
            let offset = bytes.windows(wanted.len()).position(|at| at == wanted)?;
            Some(address + offset as u64)
        })
    }

    /// The linker omits runs of zeros from the segments.
    fn byte(&self, address: u64) -> u8 {
        let after = self.0.partition_point(|(start, _)| *start <= address);
        let stored = self.0[..after].last().and_then(|(start, bytes)| {
            bytes.get(usize::try_from(address.checked_sub(*start)?).ok()?)
        });
        stored.copied().unwrap_or(0)
    }

    /// Reads 32 bits, which also hold any value of a 64-bit field.
    fn word(&self, address: u64) -> u64 {
        u32::from_le_bytes([0, 1, 2, 3].map(|offset| self.byte(address + offset))).into()
    }
}
