//! The `schema` program: arguments in, exit code out.

/// With the allocator of glibc, `lint` spends a quarter of its time on names and trees that it frees at once.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    galera_schema::cli::main()
}
