import java.io.FileOutputStream;
import java.io.OutputStream;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.sql.DriverManager;
import java.util.concurrent.TimeUnit;
import java.util.regex.Pattern;

import org.postgresql.PGConnection;
import org.postgresql.replication.LogSequenceNumber;
import org.postgresql.replication.PGReplicationStream;

/**
 * A consumer on the JDBC driver's replication API.  It confirms getLastReceiveLSN(), and resumes there.
 *
 * <pre>JdbcConsumer URL SLOT OUTPUT_FILE</pre>
 *
 * See ../consumers.pl for the output.  The position is kept in OUTPUT_FILE.position.
 */
public class JdbcConsumer {
    static final Pattern KEY = Pattern.compile("<\\d+,\\d+>");
    static final long BATCH_MILLISECONDS = 300;

    static String readBatch(PGReplicationStream stream) throws Exception {
        StringBuilder batch = new StringBuilder();
        for (long end = System.currentTimeMillis() + BATCH_MILLISECONDS; System.currentTimeMillis() < end;) {
            ByteBuffer message = stream.readPending();
            if (message == null) {
                Thread.sleep(50);
                continue;
            }
            KEY.matcher(StandardCharsets.ISO_8859_1.decode(message)).results()
                .forEach(key -> batch.append(key.group()).append('\n'));
        }
        return batch.toString();
    }

    public static void main(String[] arguments) throws Exception {
        Path stored = Path.of(arguments[2] + ".position");
        Path next = Path.of(arguments[2] + ".new");
        String url = arguments[0] + "&replication=database&preferQueryMode=simple&assumeMinServerVersion=15";
        PGReplicationStream stream = DriverManager.getConnection(url).unwrap(PGConnection.class)
            .getReplicationAPI().replicationStream().logical()
            .withSlotName(arguments[1])
            .withSlotOption("proto_version", 1)
            .withSlotOption("publication_names", "everything")
            .withStartPosition(LogSequenceNumber.valueOf(Files.exists(stored) ? Files.readString(stored) : "0/0"))
            .withStatusInterval(100, TimeUnit.MILLISECONDS)
            .start();
        try (OutputStream output = new FileOutputStream(arguments[2], true)) {
            while (!stream.isClosed()) {
                output.write(readBatch(stream).getBytes(StandardCharsets.ISO_8859_1));
                LogSequenceNumber position = stream.getLastReceiveLSN();
                Files.writeString(next, position.asString());
                Files.move(next, stored, StandardCopyOption.ATOMIC_MOVE);
                stream.setAppliedLSN(position);
                stream.setFlushedLSN(position);
            }
        }
    }
}
