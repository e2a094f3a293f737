import com.arjuna.ats.arjuna.common.ObjectStoreEnvironmentBean;
import com.arjuna.ats.arjuna.common.arjPropertyManager;
import com.arjuna.ats.arjuna.recovery.RecoveryManager;
import com.arjuna.ats.arjuna.recovery.RecoveryModule;
import com.arjuna.ats.internal.arjuna.objectstore.hornetq.HornetqJournalEnvironmentBean;
import com.arjuna.ats.internal.arjuna.objectstore.hornetq.HornetqObjectStoreAdaptor;
import com.arjuna.ats.internal.jta.recovery.arjunacore.XARecoveryModule;
import com.arjuna.ats.internal.jta.transaction.arjunacore.TransactionSynchronizationRegistryImple;
import com.arjuna.ats.jta.common.jtaPropertyManager;
import com.arjuna.ats.jta.recovery.XAResourceRecoveryHelper;
import com.arjuna.common.internal.util.propertyservice.BeanPopulator;
import io.agroal.api.AgroalDataSource;
import io.agroal.api.configuration.supplier.AgroalDataSourceConfigurationSupplier;
import io.agroal.narayana.NarayanaTransactionIntegration;
import jakarta.transaction.TransactionManager;
import java.sql.SQLException;
import java.util.List;
import javax.sql.XAConnection;
import javax.sql.XADataSource;
import javax.transaction.xa.XAResource;

/**
 * Transfers with Narayana and Agroal's pool, as in Quarkus. Its log is the Artemis journal, not a file for each transaction;
 * all other settings are the defaults. Arguments: a directory for its log, and the JDBC URLs of both databases.
 */
public final class Narayana {
  // Recovery knows its own branches by this name, so it must be the same after a restart.
  private static final String NODE = "bench";

  private Narayana() {}

  public static void main(String[] args) throws Exception {
    Load.init();
    keepLogIn(args[0]);
    arjPropertyManager.getCoreEnvironmentBean().setNodeIdentifier(NODE);
    jtaPropertyManager.getJTAEnvironmentBean().setXaRecoveryNodes(List.of(NODE));
    startRecovery(args[1], args[2]);

    TransactionManager manager = com.arjuna.ats.jta.TransactionManager.transactionManager();
    AgroalDataSource left = pool(args[1], manager);
    AgroalDataSource right = pool(args[2], manager);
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

  private static void keepLogIn(String directory) {
    BeanPopulator.getDefaultInstance(HornetqJournalEnvironmentBean.class).setStoreDir(directory + "/journal");
    ObjectStoreEnvironmentBean log = BeanPopulator.getDefaultInstance(ObjectStoreEnvironmentBean.class);
    log.setObjectStoreType(HornetqObjectStoreAdaptor.class.getName());
    log.setObjectStoreDir(directory);
    // These two are hardly used, but their default is the working directory.
    for (String store : List.of("stateStore", "communicationStore")) {
      BeanPopulator.getNamedInstance(ObjectStoreEnvironmentBean.class, store).setObjectStoreDir(directory);
    }
  }

  private static void startRecovery(String... urls) throws SQLException {
    RecoveryManager.delayRecoveryManagerThread();
    RecoveryManager recovery = RecoveryManager.manager(RecoveryManager.INDIRECT_MANAGEMENT);
    recovery.initialize();
    for (RecoveryModule module : recovery.getModules()) {
      if (module instanceof XARecoveryModule xa) {
        for (String url : urls) xa.addXAResourceRecoveryHelper(new Database(url));
      }
    }
    recovery.startRecoveryManagerThread();
  }

  private static AgroalDataSource pool(String url, TransactionManager manager) throws SQLException {
    // One for each pool: a transaction finds its connection by it.
    var integration = new NarayanaTransactionIntegration(manager, new TransactionSynchronizationRegistryImple());
    Class<?> driver = Load.source(url).getClass();
    return AgroalDataSource.from(new AgroalDataSourceConfigurationSupplier().connectionPoolConfiguration(pool -> pool
        .initialSize(Load.POOL_SIZE)
        .maxSize(Load.POOL_SIZE)
        .transactionIntegration(integration)
        .connectionFactoryConfiguration(factory -> factory.connectionProviderClass(driver).jdbcUrl(url))));
  }

  /** Where recovery looks for branches that a crash left prepared. */
  private static final class Database implements XAResourceRecoveryHelper {
    private final XADataSource source;
    private XAConnection connection;

    Database(String url) throws SQLException {
      source = Load.source(url);
    }

    @Override
    public boolean initialise(String ignored) {
      return true;
    }

    @Override
    public synchronized XAResource[] getXAResources() throws SQLException {
      if (connection == null) connection = source.getXAConnection();
      return new XAResource[] {connection.getXAResource()};
    }
  }
}
