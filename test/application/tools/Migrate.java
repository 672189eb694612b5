import java.nio.file.Path;

import liquibase.Scope;
import liquibase.command.CommandScope;
import liquibase.resource.DirectoryResourceAccessor;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.configuration.FluentConfiguration;
import org.flywaydb.database.postgresql.PostgreSQLConfigurationExtension;

/**
 * Runs a migration tool as an application does when it starts.
 *
 * <pre>Migrate flyway|liquibase|releaseLocks JDBC_URL DIRECTORY</pre>
 */
public class Migrate {
    static void flyway(String url, Path directory) {
        FluentConfiguration configuration = Flyway.configure();

        // The default lock keeps a transaction open, for which CONCURRENTLY would wait forever.
        configuration.getConfigurationExtension(PostgreSQLConfigurationExtension.class).setTransactionalLock(false);
        configuration
            .dataSource(url, "app", "")
            .schemas("flyway")
            .locations("filesystem:" + directory.resolve("flyway"))
            .lockRetryCount(-1)
            .load()
            .migrate();
    }

    static void liquibase(String name, String url, Path directory) throws Exception {
        System.setProperty("liquibase.analytics.enabled", "false");
        System.setProperty("liquibase.changelogLockPollRate", "1");
        Scope.child(Scope.Attr.resourceAccessor, new DirectoryResourceAccessor(directory), () -> {
            new CommandScope(name)
                .addArgumentValue("url", url)
                .addArgumentValue("username", "app")
                .addArgumentValue("changelogFile", "liquibase.yaml")
                .execute();
        });
    }

    public static void main(String[] arguments) throws Exception {
        Path directory = Path.of(arguments[2]);

        if (arguments[0].equals("flyway"))
            flyway(arguments[1], directory);
        else
            liquibase(arguments[0].equals("liquibase") ? "update" : arguments[0], arguments[1], directory);
    }
}
