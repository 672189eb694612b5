// A consumer on pglogrepl that confirms the start of each message plus its length, and resumes there.
//
//	consumer CONNINFO SLOT OUTPUT_FILE
//
// See ../consumers.pl for the output.  The position is kept in OUTPUT_FILE.position.
package main

import (
	"context"
	"log"
	"os"
	"regexp"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

const batchInterval = 300 * time.Millisecond

var keyPattern = regexp.MustCompile(`<\d+,\d+>`)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Returns the position that the message lets the consumer confirm, and the keys in it.
func parse(data []byte) (pglogrepl.LSN, [][]byte) {
	if data[0] == pglogrepl.PrimaryKeepaliveMessageByteID {
		keepalive, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		check(err)
		return keepalive.ServerWALEnd, nil
	}
	message, err := pglogrepl.ParseXLogData(data[1:])
	check(err)
	return message.WALStart + pglogrepl.LSN(len(message.WALData)), keyPattern.FindAll(message.WALData, -1)
}

func main() {
	conninfo, slot, path := os.Args[1], os.Args[2], os.Args[3]
	output, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	check(err)
	var position pglogrepl.LSN
	if text, err := os.ReadFile(path + ".position"); err == nil {
		position, err = pglogrepl.ParseLSN(string(text))
		check(err)
	}

	ctx := context.Background()
	connection, err := pgconn.Connect(ctx, conninfo+" replication=database")
	check(err)
	check(pglogrepl.StartReplication(ctx, connection, slot, position, pglogrepl.StartReplicationOptions{
		PluginArgs: []string{"proto_version '1'", "publication_names 'everything'"}}))
	for {
		var batch []byte
		batchCtx, cancel := context.WithTimeout(ctx, batchInterval)

		// Small batches often end within a transaction, and while there is a backlog.
		for count := 0; count < 47; count++ {
			message, err := connection.ReceiveMessage(batchCtx)
			if pgconn.Timeout(err) {
				break
			}
			check(err)
			if failure, ok := message.(*pgproto3.ErrorResponse); ok {
				log.Fatal(failure.Message, ": ", failure.Detail)
			}
			if data, ok := message.(*pgproto3.CopyData); ok {
				end, keys := parse(data.Data)
				position = max(position, end)
				for _, key := range keys {
					batch = append(append(batch, key...), '\n')
				}
			}
		}
		cancel()
		_, err = output.Write(batch)
		check(err)
		check(os.WriteFile(path+".new", []byte(position.String()), 0o600))
		check(os.Rename(path+".new", path+".position"))
		check(pglogrepl.SendStandbyStatusUpdate(ctx, connection,
			pglogrepl.StandbyStatusUpdate{WALWritePosition: position}))
	}
}
