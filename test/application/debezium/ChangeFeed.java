import java.io.FileOutputStream;
import java.io.FileReader;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import java.util.Properties;
import java.util.stream.Collectors;

import io.debezium.embedded.Connect;
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Runs Debezium's embedded engine until it fails, and appends its change events to a file.
 *
 * <pre>ChangeFeed PROPERTIES_FILE OUTPUT_FILE CRASH_FILE</pre>
 *
 * A line is "TABLE OPERATION (VALUE,...);", with the row after the change, or the deleted row.  A line
 * without the semicolon was cut off by a crash.  If CRASH_FILE exists and holds such a line, the
 * process halts with status 3 as soon as it has stored the offset of the batch with that event.
 */
public class ChangeFeed {
    static String describe(SourceRecord record) {
        if (!(record.value() instanceof Struct event) || event.schema().field("op") == null) {
            return ""; // a tombstone or a heartbeat
        }
        String operation = event.getString("op");
        Struct row = event.getStruct(operation.equals("d") ? "before" : "after");
        String values = row == null ? "" : row.schema().fields().stream()
            .map(column -> Objects.toString(row.get(column), ""))
            .collect(Collectors.joining(","));
        return event.getStruct("source").getString("table") + " " + operation + " (" + values + ");\n";
    }

    // The events are in the file before Debezium may store their offsets.
    static void handle(List<ChangeEvent<SourceRecord, SourceRecord>> events,
            DebeziumEngine.RecordCommitter<ChangeEvent<SourceRecord, SourceRecord>> committer,
            OutputStream output, Path crashFile) throws InterruptedException {
        String lines = events.stream().map(event -> describe(event.value())).collect(Collectors.joining());
        try {
            output.write(lines.getBytes(StandardCharsets.UTF_8));
            for (var event : events) {
                committer.markProcessed(event);
            }
            committer.markBatchFinished();
            if (Files.exists(crashFile) && lines.contains(Files.readString(crashFile))) {
                Runtime.getRuntime().halt(3);
            }
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    public static void main(String[] arguments) throws IOException {
        Properties settings = new Properties();
        try (FileReader file = new FileReader(arguments[0])) {
            settings.load(file);
        }
        try (OutputStream output = new FileOutputStream(arguments[1], true)) {
            output.write('\n');
            DebeziumEngine.create(Connect.class)
                .using(settings)
                .notifying((events, committer) -> handle(events, committer, output, Path.of(arguments[2])))
                .build()
                .run();
        } catch (RuntimeException error) {
            error.printStackTrace();
        }
        System.exit(1);
    }
}
