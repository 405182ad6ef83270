use super::*;
use crate::limiter::MemoryBudget;

const LIMIT: usize = 8 << 20;
const CREATE: OpenFlags = OpenFlags::CREATE;

fn tree() -> Tree {
    Tree::with_tmp(MemoryBudget::new(LIMIT).held())
}

fn create(tree: &mut Tree, path: &str) -> Result<Id> {
    tree.open(ROOT, path, CREATE, true)
}

fn names(tree: &Tree, directory: Id) -> Vec<String> {
    let mut last = 0;
    std::iter::from_fn(|| {
        let entry = tree.entry_after(directory, last).unwrap()?;
        last = entry.id;
        Some(entry.name)
    })
    .collect()
}

#[test]
fn counts_deleted_files_in_the_peak_of_host_memory() {
    let memory = MemoryBudget::new(LIMIT).held();
    let mut tree = Tree::with_tmp(Arc::clone(&memory));

    for path in ["tmp/a", "tmp/b"] {
        let file = create(&mut tree, path).unwrap();
        tree.resize(file, 1 << 20).unwrap();
    }
    tree.remove_file(ROOT, "tmp/a").unwrap();

    assert_eq!(memory.peak_host_bytes(), 2 << 20);
}

#[test]
fn leads_nowhere_but_into_tmp() {
    let mut tree = tree();
    create(&mut tree, "tmp/file").unwrap();
    tree.create_directory(ROOT, "tmp/dir").unwrap();
    let dir = tree.find_at(ROOT, "tmp/dir").unwrap();

    for (path, want) in [
        ("/etc/passwd", ErrorCode::NotPermitted),
        ("..", ErrorCode::NotPermitted),
        ("tmp/../../etc/passwd", ErrorCode::NotPermitted),
        ("tmp/dir/../../../x", ErrorCode::NotPermitted),
        ("tmp/file/", ErrorCode::NotDirectory),
        ("tmp/file/..", ErrorCode::NotDirectory),
        ("tmp/missing/../file", ErrorCode::NoEntry),
        ("etc/passwd", ErrorCode::NoEntry),
        ("", ErrorCode::NoEntry),
    ] {
        assert_eq!(
            tree.open(ROOT, path, OpenFlags::empty(), false),
            Err(want),
            "{path}"
        );
        assert_eq!(tree.find_at(ROOT, path), Err(want), "{path}");
    }
    // An open directory is the root of what is opened from it.
    assert_eq!(tree.find_at(dir, "../file"), Err(ErrorCode::NotPermitted));
    assert_eq!(tree.find_at(ROOT, "tmp/dir/.././dir//"), Ok(dir));
}

#[test]
fn changes_nothing_outside_of_tmp() {
    let mut tree = tree();
    create(&mut tree, "tmp/a").unwrap();

    assert_eq!(create(&mut tree, "a"), Err(ErrorCode::ReadOnly));
    assert_eq!(tree.create_directory(ROOT, "a"), Err(ErrorCode::ReadOnly));
    assert_eq!(
        tree.rename(ROOT, "tmp/a", ROOT, "a"),
        Err(ErrorCode::ReadOnly)
    );
    assert_eq!(
        tree.rename(ROOT, "tmp", ROOT, "tmp/b"),
        Err(ErrorCode::ReadOnly)
    );
    assert_eq!(tree.remove_file(ROOT, "tmp/a"), Ok(()));
    assert_eq!(tree.remove_directory(ROOT, "tmp"), Err(ErrorCode::ReadOnly));
    assert_eq!(names(&tree, ROOT), ["tmp"]);
}

#[test]
fn is_empty_and_without_a_path_where_nothing_was_granted() {
    let mut tree = Tree::bare();

    assert_eq!(create(&mut tree, "a"), Err(ErrorCode::NoEntry));
    assert_eq!(tree.find_at(ROOT, ".."), Err(ErrorCode::NoEntry));
    assert_eq!(names(&tree, ROOT), [""; 0]);
}

#[test]
fn renames_as_posix_does() {
    let mut tree = tree();
    for path in ["tmp/a", "tmp/a/b", "tmp/empty"] {
        tree.create_directory(ROOT, path).unwrap();
    }
    let old = create(&mut tree, "tmp/old").unwrap();
    create(&mut tree, "tmp/new").unwrap();
    let b = tree.find_at(ROOT, "tmp/a/b").unwrap();

    for (from, to, want) in [
        ("tmp/a", "tmp/a/b/c", ErrorCode::Invalid),
        ("tmp/old", "tmp/a", ErrorCode::IsDirectory),
        ("tmp/a", "tmp/old", ErrorCode::NotDirectory),
        ("tmp/empty", "tmp/a", ErrorCode::NotEmpty),
        ("tmp/old", "tmp/later/", ErrorCode::NotDirectory),
        ("tmp/missing", "tmp/x", ErrorCode::NoEntry),
    ] {
        assert_eq!(tree.rename(ROOT, from, ROOT, to), Err(want), "{from} {to}");
    }
    // Also where the path does not show it.
    assert_eq!(tree.rename(ROOT, "tmp/a", b, "c"), Err(ErrorCode::Invalid));

    assert_eq!(tree.rename(ROOT, "tmp/old", ROOT, "tmp/new"), Ok(()));
    assert_eq!(tree.rename(ROOT, "tmp/a", ROOT, "tmp/empty"), Ok(()));
    assert_eq!(tree.rename(ROOT, "tmp/new", ROOT, "tmp/new"), Ok(()));

    assert_eq!(names(&tree, TMP), ["empty", "new"]);
    assert_eq!(tree.find_at(ROOT, "tmp/new"), Ok(old));
    assert_eq!(tree.find_at(ROOT, "tmp/empty/b"), Ok(b));
}

#[test]
fn counts_holes_and_frees_what_is_gone() {
    let budget = MemoryBudget::new(LIMIT);
    let memory = budget.held();
    let mut tree = Tree::with_tmp(Arc::clone(&memory));
    let file = create(&mut tree, "tmp/file").unwrap();
    let full = Err(ErrorCode::InsufficientSpace);

    assert_eq!(tree.resize(file, 10 << 30), full);
    assert_eq!(tree.resize(file, u64::MAX), full);
    assert_eq!(tree.write(file, 10 << 30, b"x"), full);
    assert_eq!(
        tree.write(file, u64::MAX, b"x"),
        Err(ErrorCode::FileTooLarge)
    );
    assert_eq!(tree.resize(file, LIMIT as u64 / 2 + 1), full);
    assert_eq!(tree.resize(file, LIMIT as u64 / 2), Ok(()));
    assert_eq!(
        create(&mut tree, "tmp/b").and_then(|b| tree.write(b, 0, b"x")),
        full
    );
    assert!(!memory.take(LIMIT / 2 + 1));

    // Open, it still counts.
    tree.hold(file);
    tree.remove_file(ROOT, "tmp/file").unwrap();
    assert!(!memory.take(LIMIT / 2 + 1));
    tree.release(file);
    assert!(memory.take(LIMIT));
    assert_eq!(budget.denials(), 0);
    // The module has it all now.
    assert_eq!(
        create(&mut tree, "tmp/b").and_then(|b| tree.write(b, 0, b"x")),
        full
    );
}

#[test]
fn bounds_files_also_those_without_a_name() {
    let mut tree = tree();
    for index in 0..MAX_NODES {
        let id = create(&mut tree, &format!("tmp/{index}")).unwrap();
        tree.hold(id);
        tree.remove_file(ROOT, &format!("tmp/{index}")).unwrap();
    }
    assert_eq!(
        create(&mut tree, "tmp/more"),
        Err(ErrorCode::InsufficientSpace)
    );
    assert_eq!(names(&tree, TMP), [""; 0]);

    tree.release(TMP + 1);
    assert!(create(&mut tree, "tmp/more").is_ok());
}

#[test]
fn puts_nothing_into_a_directory_that_is_gone() {
    let mut tree = tree();
    tree.create_directory(ROOT, "tmp/dir").unwrap();
    let dir = tree.find_at(ROOT, "tmp/dir").unwrap();
    tree.hold(dir);
    tree.remove_directory(ROOT, "tmp/dir").unwrap();

    assert_eq!(tree.open(dir, "x", CREATE, true), Err(ErrorCode::NoEntry));
    assert_eq!(names(&tree, dir), [""; 0]);
}

#[test]
fn refuses_names_that_no_file_can_have() {
    let mut tree = tree();

    let long = format!("tmp/{}", "x".repeat(256));
    assert_eq!(create(&mut tree, &long), Err(ErrorCode::NameTooLong));
    assert_eq!(
        create(&mut tree, &"tmp/".repeat(2_000)),
        Err(ErrorCode::NameTooLong)
    );
    assert_eq!(create(&mut tree, "tmp/a\0b"), Err(ErrorCode::Invalid));
}
