use super::*;

fn verdict() -> Verdict {
    Verdict {
        name: "07-expiry-by-local-clock".to_owned(),
        patch_hash: 0x22,
        killed_by: Some("equal logs give equal digests".to_owned()),
        seed: "0x84".to_owned(),
        cpu_s: "0.130".to_owned(),
        scenario: "swarm".to_owned(),
        group: "F".to_owned(),
    }
}

#[test]
fn a_line_is_read_as_it_was_written() {
    let lives = Verdict {
        killed_by: None,
        ..verdict()
    };
    for verdict in [verdict(), lives] {
        assert_eq!(Verdict::parse(&verdict.to_line()), Some(verdict));
    }
    let old = Verdict::parse("08-x\t0000000000000001\ta law\t0x1\t0.1");
    assert_eq!(old.map(|old| old.group), Some(String::new()));
}

#[test]
fn a_table_is_read_as_it_was_written() {
    let file = std::env::temp_dir().join(format!("tenure-mutants-{}.tsv", std::process::id()));
    let later = Verdict {
        name: "12-read-without-quorum-round".to_owned(),
        ..verdict()
    };
    write_results(&file, &mut [later.clone(), verdict()]).expect("the file can be written");
    let read = read_results(&file);
    fs::remove_file(&file).expect("it is there");
    assert_eq!(read, [verdict(), later]);
}
