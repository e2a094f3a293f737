import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jdbc.AtomikosDataSourceBean;

/** Transfers with Atomikos, all settings its defaults. Arguments: a directory for its log, and the JDBC URLs of both databases. */
public final class Atomikos {
  private Atomikos() {}

  public static void main(String[] args) throws Exception {
    Load.init();
    System.setProperty("com.atomikos.icatch.log_base_dir", args[0]);
    // Recovery knows its own branches by this name, so it must be the same after a restart.
    System.setProperty("com.atomikos.icatch.tm_unique_name", "bench");
    AtomikosDataSourceBean left = pool("left", args[1]);
    AtomikosDataSourceBean right = pool("right", args[2]);
    UserTransactionManager manager = new UserTransactionManager();
    manager.init();
    Load.serve(account -> {
      manager.begin();
      try {
        Load.move(left, right, account);
      } catch (Exception e) {
        manager.rollback();
        throw e;
      }
      manager.commit();
    });
  }

  private static AtomikosDataSourceBean pool(String name, String url) throws Exception {
    AtomikosDataSourceBean pool = new AtomikosDataSourceBean();
    pool.setUniqueResourceName(name);
    pool.setXaDataSource(Load.source(url));
    pool.setPoolSize(Load.POOL_SIZE);
    pool.init();
    return pool;
  }
}
