import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.function.Function;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Lob;
import jakarta.persistence.PersistenceException;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;

/**
 * Keeps documents in @Lob fields, with one connection pool for its whole life.
 *
 * <pre>Archive JDBC_URL</pre>
 *
 * Answers each line of its input with one line: "store FIRST LAST REVISION", or "check".
 */
public class Archive {
    @Entity(name = "Document")
    public static class Document {
        @Id int id;
        int revision;
        @Lob byte[] scan;
        @Lob String transcript;

        // Both depend on the row, so another row's object does not pass for the right one.
        byte[] expectedScan() {
            byte[] bytes = new byte[id % 10 == 0 ? 2_000_000 : 100 * id];
            new Random(1000L * id + revision).nextBytes(bytes);
            return bytes;
        }

        String expectedTranscript() {
            return ("document " + id + " \u00e9 revision " + revision + "\n").repeat(id);
        }

        boolean isRight() {
            return Arrays.equals(scan, expectedScan()) && expectedTranscript().equals(transcript);
        }
    }

    // A failover ends the pool's connections. Every transaction here can be repeated.
    static <T> T retry(SessionFactory factory, Function<Session, T> work) throws InterruptedException {
        for (int attempt = 1; ; attempt++) {
            try {
                return factory.fromTransaction(work);
            } catch (PersistenceException error) {
                if (attempt == 50) {
                    throw error;
                }
                System.err.println("retrying after " + error);
                Thread.sleep(200);
            }
        }
    }

    static String store(Session session, int first, int last, int revision) {
        for (int id = first; id <= last; id++) {
            Document document = new Document();
            document.id = id;
            document.revision = revision;
            document.scan = document.expectedScan();
            document.transcript = document.expectedTranscript();
            session.merge(document);
        }
        return "stored";
    }

    static String check(Session session) {
        List<Document> all = session.createSelectionQuery("from Document", Document.class).list();
        return all.stream().filter(Document::isRight).count() + " of " + all.size() + " right, revisions "
            + all.stream().mapToInt(document -> document.revision).sum();
    }

    public static void main(String[] arguments) throws Exception {
        try (SessionFactory factory = new Configuration()
                 .addAnnotatedClass(Document.class)
                 .setProperty("hibernate.connection.url", arguments[0])
                 .setProperty("hibernate.connection.username", "app")
                 .setProperty("hibernate.hikari.maximumPoolSize", "2")
                 .setProperty("hibernate.hbm2ddl.auto", "update")
                 .buildSessionFactory()) {
            BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
            for (String line; (line = input.readLine()) != null; ) {
                int[] numbers = Arrays.stream(line.split(" ")).skip(1).mapToInt(Integer::parseInt).toArray();
                Function<Session, String> work = line.equals("check") ? Archive::check
                    : session -> store(session, numbers[0], numbers[1], numbers[2]);
                System.out.println(retry(factory, work));
            }
        }
    }
}
