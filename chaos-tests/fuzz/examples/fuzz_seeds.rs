//! Writes the seeds of each target into a folder of its name below the given one, and prints the names.

use std::{io, path::PathBuf};

fn main() -> io::Result<()> {
    let root = PathBuf::from(std::env::args_os().nth(1).ok_or_else(|| io::Error::other("usage: fuzz_seeds FOLDER"))?);
    let disk = world::real::world().disk;
    for target in fuzz::TARGETS {
        let folder = root.join(target.name);
        disk.create_dir_all(&folder)?;
        for (number, seed) in (target.seeds)().iter().enumerate() {
            disk.write(&folder.join(format!("seed-{number}")), seed)?;
        }
        println!("{}", target.name);
    }
    Ok(())
}
