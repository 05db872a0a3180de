import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.tikv.cdc.CDCClient;
import org.tikv.cdc.CDCConfig;
import org.tikv.common.BytePairWrapper;
import org.tikv.common.ByteWrapper;
import org.tikv.common.TiConfiguration;
import org.tikv.common.TiSession;
import org.tikv.common.region.TiRegion;
import org.tikv.common.util.ConcreteBackOffer;
import org.tikv.kvproto.Cdcpb.Event;
import org.tikv.kvproto.Coprocessor.KeyRange;
import org.tikv.shade.com.google.protobuf.ByteString;
import org.tikv.txn.TwoPhaseCommitter;

/**
 * Tests change feeds through the CDCClient of TiKV's Java client, unmodified, against the PD
 * endpoints in RUTILE_ENDPOINTS. Prints results as `go test` does.
 */
public final class CdcTest {
  private static final int BACK_OFF_MS = 20_000;

  private interface Check {
    void run() throws Exception;
  }

  public static void main(String[] args) throws Exception {
    boolean ok = run("cluster_version", CdcTest::awaitChangeFeeds)
        && run("scan_and_live_rows", CdcTest::scanAndLiveRows)
            & run("leader_transfer", CdcTest::leaderTransfer)
            & run("resume_after_split", CdcTest::resumeAfterSplit);
    // No client is closed, because CDCClient.close() waits a minute for its own stream to end.
    System.exit(ok ? 0 : 1);
  }

  /** The client sends its range without encoding it, and drops the rows outside of it itself. */
  private static void scanAndLiveRows() throws Exception {
    split("0/"); // The client cannot register the first region, whose start key is empty.
    split("a/m");
    Writer writer = new Writer();
    writer.commit(Map.of("a/1", "before the checkpoint"));
    long checkpoint = now(writer.session);
    String longValue = "v".repeat(1000);
    List<String> want = writer.commit(Map.of("a/1", "scanned", "a/z", longValue));
    writer.commit(Map.of("a", "before the range", "a0", "after the range"));

    Feed feed = new Feed("a", checkpoint);
    feed.expect(want);
    want = writer.commit(Map.of("a/1", longValue, "a/2", "inserted", "a/z", "live"));
    writer.commit(Map.of("a", "before the range", "a0", "after the range"));
    feed.expect(want);
  }

  /** This client ignores not_leader, so TiKV's feed would stop here without any sign. */
  private static void leaderTransfer() throws Exception {
    Feed feed = new Feed("b", now(connect()));
    Writer writer = new Writer();
    feed.expect(writer.commit(Map.of("b/1", "before")));
    TiRegion region = region(feed.session, "b/1");
    rutile("region", "transfer-leader", Long.toString(region.getId()),
        Long.toString(region.getFollowerList().get(0).getId()));
    feed.expect(writer.commit(Map.of("b/1", "after")));
  }

  private static void resumeAfterSplit() throws Exception {
    Feed feed = new Feed("c", now(connect()));
    Writer writer = new Writer();
    feed.expect(writer.commit(Map.of("c/1", "before", "c/z", "before")));
    split("c/m");
    List<String> want = writer.commit(Map.of("c/1", "after", "c/z", "after"));
    // The client ignores the error event. It notices only because the server also ends the call.
    try {
      feed.expect(want);
    } catch (RuntimeException expected) {
      new Feed("c", feed.resolved).expect(want);
      return;
    }
    throw new AssertionError("the split has not ended the feed");
  }

  /** Reads the changes of the keys that start with a name and a slash. */
  private static final class Feed {
    final TiSession session = connect();
    final CDCClient client;
    long resolved;

    Feed(String name, long checkpoint) {
      CDCConfig config = new CDCConfig();
      config.setReadOldValue(true);
      client = new CDCClient(session, KeyRange.newBuilder()
          .setStart(ByteString.copyFromUtf8(name + "/"))
          .setEnd(ByteString.copyFromUtf8(name + "0")).build(), config);
      client.start(checkpoint);
      resolved = checkpoint;
    }

    /** Waits until the current time is resolved, and checks the rows since the last call. */
    void expect(List<String> want) throws Exception {
      List<String> got = new ArrayList<>();
      for (long end = now(session); resolved < end; resolved = client.getMinResolvedTs()) {
        Event.Row row = client.get();
        if (row == null) continue;
        if (row.getType() != Event.LogType.COMMITTED || row.getOpType() != Event.Row.OpType.PUT
            || row.getCommitTs() <= resolved) {
          throw new AssertionError("unexpected row after " + resolved + " was resolved: " + row);
        }
        got.add(describe(row.getKey().toStringUtf8(), row.getOldValue().toStringUtf8(),
            row.getValue().toStringUtf8(), row.getStartTs(), row.getCommitTs()));
      }
      Collections.sort(got);
      if (!got.equals(want)) throw new AssertionError("got " + got + ", want " + want);
    }
  }

  /** Commits transactions with 2PC, and remembers the values that they overwrite. */
  private static final class Writer {
    final TiSession session = connect();
    final Map<String, String> values = new TreeMap<>();

    /** Returns the rows that the transaction must yield, in key order. */
    List<String> commit(Map<String, String> writes) throws Exception {
      TreeMap<String, String> sorted = new TreeMap<>(writes);
      byte[] primary = sorted.firstKey().getBytes(UTF_8);
      List<BytePairWrapper> pairs = new ArrayList<>();
      List<ByteWrapper> keys = new ArrayList<>();
      sorted.tailMap(sorted.firstKey(), false).forEach((key, value) -> {
        pairs.add(new BytePairWrapper(key.getBytes(UTF_8), value.getBytes(UTF_8)));
        keys.add(new ByteWrapper(key.getBytes(UTF_8)));
      });
      long start = now(session);
      try (TwoPhaseCommitter committer = new TwoPhaseCommitter(session, start)) {
        committer.prewritePrimaryKey(ConcreteBackOffer.newCustomBackOff(BACK_OFF_MS), primary,
            sorted.firstEntry().getValue().getBytes(UTF_8));
        committer.prewriteSecondaryKeys(primary, pairs.iterator(), BACK_OFF_MS);
        long commit = now(session);
        committer.commitPrimaryKey(ConcreteBackOffer.newCustomBackOff(BACK_OFF_MS), primary, commit);
        committer.commitSecondaryKeys(keys.iterator(), commit, BACK_OFF_MS);
        List<String> rows = new ArrayList<>();
        sorted.forEach((key, value) ->
            rows.add(describe(key, values.getOrDefault(key, ""), value, start, commit)));
        values.putAll(writes);
        return rows;
      }
    }
  }

  private static String describe(String key, String old, String value, long start, long commit) {
    return String.format("%s: '%s' to '%s', start %d, commit %d", key, old, value, start, commit);
  }

  /** Returns a session whose region cache is empty. */
  private static TiSession connect() {
    return TiSession.create(TiConfiguration.createDefault(System.getenv("RUTILE_ENDPOINTS")));
  }

  private static long now(TiSession session) {
    return session.getTimestamp().getVersion();
  }

  private static TiRegion region(TiSession session, String key) {
    return session.getRegionManager().getRegionByKey(ByteString.copyFromUtf8(key));
  }

  /** Splits a region, and waits until PD has the routes and leaders of both halves. */
  private static void split(String key) throws Exception {
    TiSession session = connect();
    rutile("region", "split", Long.toString(region(session, key).getId()), "--at", key, "--txn");
    ByteString boundary = ByteString.copyFromUtf8(key);
    await(() -> {
      session.getRegionManager().clearRegionCache();
      TiRegion left = region(session, key.substring(0, key.length() - 1));
      TiRegion right = region(session, key);
      return left.getEndKey().equals(boundary) && right.getStartKey().equals(boundary);
    });
  }

  /** A new cluster serves change feeds once it has raised its version to 6. */
  private static void awaitChangeFeeds() throws Exception {
    await(() -> !rutile("status", "--json").matches("(?s).*\"cluster_version\": ?[0-5]\\b.*"));
  }

  private static void await(Callable<Boolean> condition) throws Exception {
    while (!condition.call()) Thread.sleep(50);
  }

  private static String rutile(String... words) throws Exception {
    List<String> command = new ArrayList<>(List.of(words));
    command.add(0, System.getenv("RUTILE_BINARY"));
    Process process = new ProcessBuilder(command).redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    if (process.waitFor() != 0) throw new AssertionError(command + " has failed: " + output);
    return output;
  }

  private static boolean run(String name, Check check) throws InterruptedException {
    FutureTask<Void> task = new FutureTask<>(() -> {
      check.run();
      return null;
    });
    long start = System.nanoTime();
    new Thread(task).start();
    Throwable failure = null;
    try {
      task.get(120, TimeUnit.SECONDS);
    } catch (ExecutionException | TimeoutException e) {
      failure = e;
      task.cancel(true);
    }
    System.out.printf("--- %s: java-cdc/%s (%.2fs)%n", failure == null ? "PASS" : "FAIL", name,
        (System.nanoTime() - start) / 1e9);
    if (failure != null) failure.printStackTrace(System.out);
    return failure == null;
  }
}
