//! Transactions of each mode: over two regions, above the 16 KiB at which the client divides a
//! prewrite, and both. The cluster must have a region boundary at "modes/m".

use tikv_client::{CheckLevel, Key, TransactionClient, TransactionOptions, Value};

use crate::{expect, run, say, Check};

/// Commits the pairs, and reads each of them back.
async fn commit(
    client: TransactionClient,
    options: TransactionOptions,
    pairs: Vec<(Key, Value)>,
) -> Check {
    let options = options.drop_check(CheckLevel::None);
    let mut txn = client.begin_with_options(options).await.map_err(say)?;
    for (key, value) in pairs.clone() {
        txn.put(key, value).await.map_err(say)?;
    }
    txn.commit().await.map_err(say)?;
    for (key, value) in pairs {
        let found = crate::transactions::read(&client, key.clone()).await?;
        expect(&format!("{key:?} does not have the committed value"), found == Some(value))?;
    }
    Ok(())
}

/// Returns so many values of 1 KiB on each side of the boundary.
fn pairs(test: &str, below: usize, above: usize) -> Vec<(Key, Value)> {
    let side = |name, count| (0..count).map(move |i| format!("modes/{name}/{test}/{i:02}"));
    let keys = side("a", below).chain(side("z", above));
    keys.map(|key| (key.clone().into(), format!("{key:>1024}").into_bytes())).collect()
}

/// Returns whether all have passed.
pub async fn run_all(client: TransactionClient) -> bool {
    let mut passed = true;
    for (locking, base) in [
        ("optimistic", TransactionOptions::new_optimistic()),
        ("pessimistic", TransactionOptions::new_pessimistic()),
    ] {
        for (protocol, options) in [
            ("2pc", base.clone()),
            ("async", base.clone().use_async_commit()),
            ("1pc", base.clone().try_one_pc()),
        ] {
            for (shape, below, above) in
                [("two_regions", 1, 1), ("large", 40, 0), ("large_in_two_regions", 40, 40)]
            {
                let test = format!("txn_{locking}_{protocol}_{shape}");
                let check = commit(client.clone(), options.clone(), pairs(&test, below, above));
                passed &= run(&test, check).await;
            }
        }
    }
    passed
}
