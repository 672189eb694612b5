import java.io.FileOutputStream;
import java.io.FileReader;
import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Properties;

import io.debezium.embedded.Connect;
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Runs Debezium's embedded engine until it fails, and appends its change events to a file.
 *
 * <pre>ChangeFeed PROPERTIES_FILE OUTPUT_FILE</pre>
 *
 * A line is "TABLE OPERATION COLUMN=VALUE ... ;", with the row after the change, or the key of a
 * deleted row.  A line without the semicolon was cut off by a crash.
 */
public class ChangeFeed {
    static void describe(SourceRecord record, StringBuilder lines) {
        if (!(record.value() instanceof Struct event) || event.schema().field("op") == null) {
            return; // a tombstone or a heartbeat
        }
        String operation = event.getString("op");
        Struct row = operation.equals("d") ? (Struct) record.key() : event.getStruct("after");
        lines.append(event.getStruct("source").getString("table")).append(' ').append(operation);
        if (row != null) {
            for (Field column : row.schema().fields()) {
                Object value = row.get(column);
                lines.append(' ').append(column.name()).append('=').append(value == null ? "" : value);
            }
        }
        lines.append(" ;\n");
    }

    // The events are in the file before Debezium may store their offsets.
    static void handle(List<ChangeEvent<SourceRecord, SourceRecord>> events,
            DebeziumEngine.RecordCommitter<ChangeEvent<SourceRecord, SourceRecord>> committer,
            OutputStream output) throws InterruptedException {
        StringBuilder lines = new StringBuilder();
        events.forEach(event -> describe(event.value(), lines));
        try {
            output.write(lines.toString().getBytes(StandardCharsets.UTF_8));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
        for (var event : events) {
            committer.markProcessed(event);
        }
        committer.markBatchFinished();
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
                .notifying((events, committer) -> handle(events, committer, output))
                .build()
                .run();
        }
        System.exit(1);
    }
}
