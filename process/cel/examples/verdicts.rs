//! For `make check NAME=workflow-validator`: reads one JSON document per line, and prints `valid` or its issues. It builds much faster than
//! `quorate workflow check`, which calls the same function.

fn main() -> std::io::Result<()> {
    for line in std::io::stdin().lines() {
        match quorate_workflow::read(line?.as_bytes()) {
            Ok(_) => println!("valid"),
            Err(issues) => println!("{:?}", issues.iter().map(ToString::to_string).collect::<Vec<_>>()),
        }
    }
    Ok(())
}
