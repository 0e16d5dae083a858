//go:build unix

package strandline_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/strandline/strandline"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/harness/realstore"
	"github.com/strandline/strandline/localtier"
)

const (
	victimCatalog = "VICTIM_CATALOG"
	victimStore   = "VICTIM_STORE"
	victimDir     = "VICTIM_DIR"
	victimStreams = 8
)

func appendToEach(t *testing.T, db *strandline.DB, payload string) {
	t.Helper()
	for i := range victimStreams {
		_, err := db.Append(t.Context(), fmt.Sprint("s", i), []byte(payload))
		noError(t, err)
	}
}

// startVictim returns once another process has opened the DB and appended.
func startVictim(t *testing.T, o strandline.Options) (kill func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReplaceACrashedProgram$")
	cmd.Env = append(os.Environ(), victimCatalog+"="+o.Catalog, victimStore+"="+o.Stores[0], victimDir+"="+o.Dir)
	_, err := cmd.StdinPipe()
	noError(t, err)
	out, err := cmd.StdoutPipe()
	noError(t, err)
	noError(t, cmd.Start())
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "appended\n" {
		rest, restErr := io.ReadAll(out)
		t.Fatalf("the program printed %s%s: %v", line, rest, errors.Join(err, restErr))
	}
	return func() {
		noError(t, cmd.Process.Kill())
		if cmd.Wait() == nil {
			t.Fatal("the program stopped cleanly")
		}
	}
}

func runVictim(t *testing.T) {
	db := open(t, strandline.Options{Dir: os.Getenv(victimDir), Catalog: os.Getenv(victimCatalog), Stores: []string{os.Getenv(victimStore)}})
	appendToEach(t, db, "before")
	fmt.Println("appended")
	_, err := io.Copy(io.Discard, os.Stdin) // until it is killed
	noError(t, err)
}

func TestReplaceACrashedProgram(t *testing.T) {
	if os.Getenv(victimDir) != "" {
		runVictim(t)
		return
	}
	if testing.Short() {
		t.Skip("needs PostgreSQL, and waits for a failover")
	}
	t.Parallel()
	pgserver.Require(t)
	database, err := pgserver.Open(t.Context(), pgserver.Options{})
	noError(t, err)
	t.Cleanup(func() { noError(t, database.Close()) })
	o := strandline.Options{Dir: t.TempDir(), Catalog: database.NewDatabase(t), Stores: []string{"file://" + t.TempDir()}}
	startVictim(t, o)()
	kill := startVictim(t, o) // on its own directory

	o.Dir = t.TempDir()
	if _, err := strandline.Open(t.Context(), o); !errors.Is(err, localtier.ErrHeld) {
		t.Fatalf("Open alongside a running program returned %v, want ErrHeld", err)
	}
	kill()
	db := open(t, o)
	appendToEach(t, db, "after")
	for i := range victimStreams {
		got, err := payloads(t.Context(), db, fmt.Sprint("s", i), strandline.ReadOptions{})
		if want := []string{"before", "before", "after"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("stream %d has %q, %v; want %q", i, got, err, want)
		}
	}
}

func TestAppendDuringADatabaseOutage(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	database := pgserver.Start(t, pgserver.Options{})
	db := open(t, strandline.Options{Dir: t.TempDir(), Catalog: database.NewDatabase(t), Stores: []string{"file://" + t.TempDir()}})
	noError(t, database.Kill())
	appendToEach(t, db, "during")
	noError(t, database.Restart(t.Context()))
	for i := range victimStreams {
		got, err := payloads(t.Context(), db, fmt.Sprint("s", i), strandline.ReadOptions{})
		if want := []string{"during"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("stream %d has %q, %v; want %q", i, got, err, want)
		}
	}
}

func TestOpenDuringABucketOutage(t *testing.T) {
	s, ctx := realstore.Own(t, realstore.KindMinio, false), t.Context()
	t.Setenv("AWS_ACCESS_KEY_ID", s.AccessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", s.SecretKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	o := strandline.Options{Dir: t.TempDir(), Shards: 1, Stores: []string{"minio://" + s.Endpoint + "/" + s.NewBucket(t) + "?tls=false"}}
	db := open(t, o)
	_, err := db.Append(ctx, "s", []byte("before"))
	noError(t, err)
	noError(t, db.Close())

	noError(t, s.Kill())
	db = open(t, o)
	_, err = db.AppendRows(ctx, "s", []strandline.Record{{Payload: []byte("during")}}, strandline.AppendOptions{Ack: client.AckLocal})
	noError(t, err)
	noError(t, s.Restart(ctx))
	noError(t, db.Flush(ctx))

	o.ReadOnly = true
	got, err := payloads(ctx, open(t, o), "s", strandline.ReadOptions{})
	if err != nil || !slices.Equal(got, []string{"before", "during"}) {
		t.Errorf("published rows: %q, %v", got, err)
	}
}
