import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.sql.DataSource;
import javax.sql.XADataSource;
import org.mariadb.jdbc.MariaDbDataSource;
import org.postgresql.xa.PGXADataSource;

/** Serves the benchmark: for each line "run CALLERS SECONDS" it makes transfers, and answers how many in how many ms. */
final class Load {
  interface Transfer {
    void make(int account) throws Exception;
  }

  /** Connections to each database: one for each caller. */
  static final int POOL_SIZE = 32;

  // As bench/lib/accounts.ts fills the table: no caller waits for another one's locks.
  private static final int ACCOUNTS_PER_CALLER = 100;

  private static final PrintStream ANSWERS = System.out;

  private Load() {}

  /** To call first. */
  static void init() {
    // Libraries print to stdout, where the benchmark reads answers.
    System.setOut(System.err);
    // Threads of pools and managers would keep the process alive, and the benchmark waiting.
    Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
  }

  /** The driver's data source for a JDBC URL of PostgreSQL or MariaDB. */
  static XADataSource source(String url) throws SQLException {
    if (url.startsWith("jdbc:mariadb:")) return new MariaDbDataSource(url);
    PGXADataSource source = new PGXADataSource();
    source.setUrl(url);
    return source;
  }

  static void serve(Transfer transfer) throws Exception {
    // Threads live on between runs: the CPU time of one that has ended can't be read any more.
    ExecutorService threads = Executors.newFixedThreadPool(POOL_SIZE);
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    ANSWERS.println("ready");
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      String[] words = line.split(" ");
      ANSWERS.println(run(threads, transfer, Integer.parseInt(words[1]), Double.parseDouble(words[2])));
    }
    // The benchmark has ended.
    System.exit(0);
  }

  private static String run(ExecutorService threads, Transfer transfer, int callers, double seconds) throws Exception {
    long start = System.nanoTime();
    long end = start + (long) (seconds * 1e9);
    List<Future<Integer>> running = new ArrayList<>();
    for (int i = 0; i < callers; i++) {
      int caller = i;
      running.add(threads.submit(() -> {
        int made = 0;
        for (; System.nanoTime() < end; made++) {
          transfer.make(caller * ACCOUNTS_PER_CALLER + made % ACCOUNTS_PER_CALLER);
        }
        return made;
      }));
    }
    int count = 0;
    for (Future<Integer> made : running) count += made.get();
    return "{\"count\":" + count + ",\"elapsedMs\":" + (System.nanoTime() - start) / 1e6 + "}";
  }

  /** The work of one transfer. The transaction around it is the manager's. */
  static void move(DataSource left, DataSource right, int account) throws Exception {
    update(left, "update accounts set balance = balance - 1 where id = ?", account);
    update(right, "update accounts set balance = balance + 1 where id = ?", account);
  }

  private static void update(DataSource database, String sql, int account) throws Exception {
    try (Connection connection = database.getConnection();
        PreparedStatement statement = connection.prepareStatement(sql)) {
      statement.setInt(1, account);
      if (statement.executeUpdate() != 1) throw new IllegalStateException("there is no account " + account);
    }
  }
}
