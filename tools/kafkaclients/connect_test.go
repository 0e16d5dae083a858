package kafkaclients

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/harness/apachekafka"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/testport"
)

var debezium = flag.Bool("debezium", false, "add Debezium, which needs PostgreSQL, to TestKafkaConnect")

func TestKafkaConnect(t *testing.T) {
	effort.KafkaEcosystem(t)
	t.Parallel()
	requireJava(t)
	t.Run("files", copyFileAcrossRestart)
	if *debezium {
		t.Run("debezium", captureTable)
	}
}

// worker is distributed Kafka Connect with its own deployment.
type worker struct {
	*cleaningServer
	settings map[string]string
}

func newWorker(t *testing.T) worker {
	const converter = "org.apache.kafka.connect.storage.StringConverter"
	s := upCleaning(t)
	w := worker{s, map[string]string{
		"bootstrap.servers": s.Address, "group.id": "workers", "listeners": "http://" + testport.Address(t),
		"key.converter": converter, "value.converter": converter,
		"plugin.discovery": "service_load", "offset.flush.interval.ms": "500", "scheduled.rebalance.max.delay.ms": "0",
		// After a timeout on a starved machine, records would be copied twice.
		"session.timeout.ms": "120000", "consumer.session.timeout.ms": "120000", "offset.flush.timeout.ms": "120000", "task.shutdown.graceful.timeout.ms": "120000",
	}}
	for _, store := range []string{"config", "offset", "status"} {
		w.settings[store+".storage.topic"], w.settings[store+".storage.max.compaction.lag.ms"] = store, "1"
	}
	return w
}

func (w worker) start() {
	w.startProgram("org.apache.kafka.connect.cli.ConnectDistributed", w.settings)
}

// call repeats a request until it succeeds with a response that contains want.
func (w worker) call(method, path string, body []byte, want string) {
	w.t.Helper()
	w.await(method+" "+path, func() (err error) {
		req, err := http.NewRequestWithContext(deadline(w.t), method, w.settings["listeners"]+"/connectors/"+path, bytes.NewReader(body))
		must(w.t, err)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer closeInto(&err, resp.Body)
		text, err := io.ReadAll(resp.Body)
		if err == nil && (resp.StatusCode >= 300 || !strings.Contains(string(text), want)) {
			err = fmt.Errorf("%s: %s, want %s", resp.Status, text, want)
		}
		return err
	})
}

func (w worker) add(name string, config map[string]string) {
	body, err := json.Marshal(config)
	must(w.t, err)
	w.call(http.MethodPut, name+"/config", body, name)
	w.call(http.MethodGet, name+"/tasks/0/status", nil, "RUNNING")
}

func copyFileAcrossRestart(t *testing.T) {
	w, in, out := newWorker(t), filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
	appendFile(t, in, "")
	w.newTopic(t, "lines", 1)
	w.start()
	w.add("source", map[string]string{"connector.class": "FileStreamSource", "file": in, "topic": "lines"})
	w.add("sink", map[string]string{"connector.class": "FileStreamSink", "file": out, "topics": "lines"})
	want := ""
	for n := 1; n <= 4; n++ {
		if n == 4 {
			w.stopProgram()
			w.awaitCleaned("offset")
			w.awaitCleaned("status")
			w.crash(t)
			w.start()
		}
		line := fmt.Sprintln("line", n)
		appendFile(t, in, line)
		want += line
		w.call(http.MethodGet, "source/offsets", nil, fmt.Sprintf(`"position":%d}`, len(want)))
		w.call(http.MethodGet, "sink/offsets", nil, fmt.Sprintf(`"kafka_offset":%d}`, n))
	}
	got, err := os.ReadFile(out)
	if must(t, err); string(got) != want {
		t.Errorf("the sink wrote %q, want %q", got, want)
	}
}

func captureTable(t *testing.T) {
	const topic = "shop.public.prices"
	pg := pgserver.Start(t, pgserver.Options{NoSync: true, Settings: map[string]string{"wal_level": "logical"}})
	db, err := pgx.Connect(t.Context(), pg.DSN())
	must(t, err)
	defer func() { must(t, db.Close(t.Context())) }()
	// change returns the table in the form that the connector writes.
	change := func(statements string) (table map[string]string) {
		_, err := db.Exec(t.Context(), statements)
		must(t, err)
		must(t, db.QueryRow(t.Context(), `SELECT json_object_agg(format('Struct{id=%s}', id), format('Struct{id=%s,cents=%s}', id, cents)) FROM prices`).Scan(&table))
		return table
	}
	table := change(`CREATE TABLE prices (id int PRIMARY KEY, cents int); INSERT INTO prices SELECT n, n FROM generate_series(1, 100) n`)

	pom, err := os.ReadFile("testdata/debezium.xml")
	must(t, err)
	jars, err := apachekafka.DownloadJars(pom, t.TempDir())
	must(t, err)
	w := newWorker(t)
	w.settings["plugin.path"] = t.TempDir()
	must(t, os.CopyFS(filepath.Join(w.settings["plugin.path"], "debezium"), os.DirFS(jars)))
	w.start()
	host, port, err := net.SplitHostPort(pg.Address())
	must(t, err)
	w.add("capture", map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": "shop",
		"database.hostname": host, "database.port": port, "database.user": db.Config().User, "database.password": pg.Password(), "database.dbname": "postgres",
		"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
		"topic.creation.default.partitions": "3", "topic.creation.default.replication.factor": "1",
		"topic.creation.default.cleanup.policy": "compact", "topic.creation.default.max.compaction.lag.ms": "1",
	})
	w.awaitTable(topic, table)
	for _, statements := range []string{
		`UPDATE prices SET cents = cents * 2; DELETE FROM prices WHERE id % 3 = 0`,
		`INSERT INTO prices VALUES (3, 7); UPDATE prices SET id = id + 100 WHERE id > 90; DELETE FROM prices WHERE id % 5 = 0`,
	} {
		table = change(statements)
		w.awaitTable(topic, table)
		if got := w.awaitCleaned(topic).table; !maps.Equal(got, table) {
			t.Fatalf("the cleaned topic has %v, and the table %v", got, table)
		}
	}
}
