//! The bytes of one file.

use crate::heap::unmetered;

pub(super) const PAGE_BYTES: usize = 4 << 10;

/// Bytes in pages, of which those that nobody wrote to take no memory. They count all the same.
#[derive(Default)]
pub(super) struct Pages {
    pages: Vec<Option<Box<[u8; PAGE_BYTES]>>>,
    len: usize,
}

impl Pages {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// What a file of `len` bytes counts as.
    pub(super) fn counted(len: usize) -> usize {
        len.div_ceil(PAGE_BYTES).saturating_mul(PAGE_BYTES)
    }

    /// What is added reads as zeros.
    pub(super) fn resize(&mut self, len: usize) {
        self.pages.resize(len.div_ceil(PAGE_BYTES), None);
        if self.pages.len() < self.pages.capacity() / 4 {
            self.pages.shrink_to_fit();
        }
        let rest = len % PAGE_BYTES;
        if len < self.len
            && rest != 0
            && let Some(Some(page)) = self.pages.last_mut()
        {
            page[rest..].fill(0);
        }
        self.len = len;
    }

    /// Fills `into` with what is there from `at` on, and returns how much that is.
    pub(super) fn read(&self, at: usize, into: &mut [u8]) -> usize {
        let len = into.len().min(self.len.saturating_sub(at));
        let mut done = 0;
        while done < len {
            let (page, start) = place(at + done);
            let part = (len - done).min(PAGE_BYTES - start);
            let into = &mut into[done..done + part];
            match &self.pages[page] {
                Some(page) => into.copy_from_slice(&page[start..start + part]),
                None => into.fill(0),
            }
            done += part;
        }
        len
    }

    /// `bytes` must end within the file.
    pub(super) fn write(&mut self, at: usize, bytes: &[u8]) {
        let mut done = 0;
        while done < bytes.len() {
            let (page, start) = place(at + done);
            let part = (bytes.len() - done).min(PAGE_BYTES - start);
            // The size of the file already counts against the run.
            let new_page = || unmetered(|| Box::new([0; PAGE_BYTES]));
            self.pages[page].get_or_insert_with(new_page)[start..start + part]
                .copy_from_slice(&bytes[done..done + part]);
            done += part;
        }
    }
}

fn place(at: usize) -> (usize, usize) {
    (at / PAGE_BYTES, at % PAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_was_written_across_pages_and_zeros_elsewhere() {
        let mut pages = Pages::default();
        let bytes: Vec<u8> = (0..=255).cycle().take(3 * PAGE_BYTES).collect();
        pages.resize(10 * PAGE_BYTES);
        pages.write(PAGE_BYTES - 7, &bytes);

        let mut read = vec![1; bytes.len() + 14];
        assert_eq!(pages.read(PAGE_BYTES - 14, &mut read), read.len());

        assert_eq!(read[..7], [0; 7]);
        assert_eq!(read[7..][..bytes.len()], bytes);
        assert_eq!(read[7 + bytes.len()..], [0; 7]);
        assert_eq!(pages.pages.iter().flatten().count(), 4);
    }

    #[test]
    fn forgets_what_was_cut_off() {
        let mut pages = Pages::default();
        pages.resize(10);
        pages.write(0, b"0123456789");

        pages.resize(3);
        pages.resize(6);

        let mut read = [1; 10];
        assert_eq!(pages.read(0, &mut read), 6);
        assert_eq!(&read[..6], b"012\0\0\0");
        assert_eq!(pages.read(6, &mut read), 0);
        assert_eq!(pages.read(usize::MAX, &mut read), 0);
    }
}
