//! The `schema` program: arguments in, exit code out.

/// With the allocator of glibc, `lint` spends a quarter of its time on names and trees that it frees at once.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // The first thread's stack is only as large as `ulimit -s` says.
    let work = std::thread::Builder::new().stack_size(galera_schema::dml::STACK_BYTES).spawn(galera_schema::cli::main);
    match work {
        Ok(work) => work.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
        Err(_) => galera_schema::cli::main(),
    }
}
