//go:build unix

package cli

import (
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// firstWithImports also introduced users, ACLs, cluster defaults, producer checkpoints, incremental
// cuts and sparse batches. They need its format level, so they have a fourth data set.
const firstWithImports = "2cb14fbf"

const (
	importedTopic  = "imported"
	importingTopic = "importing"

	allowedUser     = "billing" // may read the topics that start with "import", except importingTopic
	userWithoutACLs = "guest"
	userPassword    = "dummy"

	clusterMessageBytes    = 20_000
	clusterRetentionMillis = "3153600000000" // a century

	dormantOffset   = 2 // of billingGroup in ledgerTopic
	evictedProducer = "evicted"
)

// TestReleasedMigration is TestReleasedData for the data set of writeMigration.
func TestReleasedMigration(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	all := releases(t)
	for _, release := range all[slices.Index(all, firstWithImports):] {
		for _, engine := range []string{"sqlite", "postgres"} {
			t.Run(release+"/"+engine, func(t *testing.T) {
				t.Parallel()
				path := archivePath(release, engine+"-migration")
				if *releasedBinary != "" && release == all[len(all)-1] {
					writeMigration(t, path, engine)
				}
				for name, check := range map[string]func(*dataSet, *testing.T){
					"restart": (*dataSet).restartMigration, "takeover": (*dataSet).takeOverMigration,
					"rebuild": (*dataSet).rebuildMigration, "lost catalog": (*dataSet).recoverMigration,
				} {
					t.Run(name, func(t *testing.T) {
						t.Parallel()
						d := openArchive(t, path, engine)
						d.checkLevel(t, release)
						check(d, t)
						d.checkUsers(t)
						d.checkConsistent(t)
						d.checkLevel(t, firstWithErasures)
					})
				}
			})
		}
	}
}

// source is the deployment that the topics are imported from. The archive includes it, because an
// import can only be resumed from the same cluster.
func (d *dataSet) source() *dataSet {
	dir := filepath.Join(d.dir, "source")
	return &dataSet{Ledger: d.Ledger, dir: dir, engine: "sqlite", catalog: "sqlite://" + filepath.Join(dir, "catalog.db")}
}

func (d *dataSet) restartMigration(t *testing.T) {
	d.checkMigrationContents(t)
	d.finishMigration(t, filepath.Join(d.dir, "writer"), "--shards", "auto")
}

// takeOverMigration first compacts the release's slots.
func (d *dataSet) takeOverMigration(t *testing.T) {
	cli(t, "", with(d.settleArgs(), keepDeletedRows...)...).want(t, exitOK)
	d.finishMigration(t, t.TempDir(), "--steal")
}

// rebuildMigration has the previous catalog.
func (d *dataSet) rebuildMigration(t *testing.T) {
	d.rebuild(t)
	d.finishMigration(t, t.TempDir())
}

// recoverMigration has only the bucket.
func (d *dataSet) recoverMigration(t *testing.T) {
	d.useEmptyCatalog(t)
	d.rebuild(t)
	d.finishMigration(t, t.TempDir())
}

// releasedLevels has what each release stores in a new deployment.
var releasedLevels = map[string]struct {
	level            formatlevel.Level
	sqlite, postgres int // schema versions
}{
	firstWithImports:  {formatlevel.Release05, 3004, 1003},
	firstWithBackups:  {formatlevel.Release06, 4004, 1004},
	firstWithErasures: {formatlevel.Release07, 5004, 1005},
}

// checkLevel requires the format level and the schema version of a release.
func (d *dataSet) checkLevel(t *testing.T, release string) {
	t.Helper()
	released := releasedLevels[release]
	want := released.sqlite
	if d.engine == "postgres" {
		want = released.postgres
	}
	if version := d.schemaVersion(t); version != want {
		t.Errorf("schema version %d, want %d", version, want)
	}
	if level := d.formatLevel(t); level != released.level {
		t.Errorf("format level %d, want %d", level, released.level)
	}
}

// schemaVersion is what every transaction of every release compares with the versions that it knows.
func (d *dataSet) schemaVersion(t *testing.T) (version int) {
	t.Helper()
	driver, name, query := "sqlite", filepath.Join(d.dir, "catalog.db"), "PRAGMA user_version"
	if d.engine == "postgres" {
		driver, name, query = "pgx", d.catalog, "SELECT max(version_id) FROM strandline.goose_db_version"
	}
	db, err := sql.Open(driver, name)
	stopOnError(t, err)
	stopOnError(t, errors.Join(db.QueryRowContext(t.Context(), query).Scan(&version), db.Close()))
	return version
}

// checkMigrationContents fails if the data set lacks a stored form that clients cannot tell from the plain one.
func (d *dataSet) checkMigrationContents(t *testing.T) {
	slots, compacted := d.codecsIn(t, segment.SegPrefix), d.codecsIn(t, segment.ObjPrefix, segment.PackPrefix)
	last := d.lastCut(t)
	for feature, present := range map[string]bool{
		"compressed holes in a slot":           slots[7],
		"compacted holes":                      compacted[4] || compacted[5],
		"sparse batch":                         compacted[6],
		"journal record of version 4 or later": last.Version >= 4,
		"cut that leaves out an offset":        last.Cut.OffsetsSince != 0 && len(last.Offsets) == 0,
		"checkpoint of evicted producer":       d.checkpointHasEvicted(t),
	} {
		if !present {
			t.Errorf("the data set has no %s", feature)
		}
	}
}

// lastCut returns the journal's newest record with a cut.
func (d *dataSet) lastCut(t *testing.T) *journal.Record {
	for _, object := range slices.Backward(d.objectsIn(t, segment.JournalPrefix+"00000000.")) {
		record, err := journal.Decode(object)
		stopOnError(t, err)
		if record.Cut != nil {
			return record
		}
	}
	t.Fatal("the journal has no cut")
	return nil
}

// checkpointKey is the key of the only shard's producer checkpoint.
const checkpointKey = "meta/producers/00000001.00000000.window"

// checkpointHasEvicted reports whether the checkpoint has evictedProducer, and enough others to fill a segment's table.
func (d *dataSet) checkpointHasEvicted(t *testing.T) bool {
	objects := d.objectsIn(t, checkpointKey)
	if len(objects) == 0 {
		return false
	}
	table, _, err := producerwindow.Decode(objects[0])
	stopOnError(t, err)
	_, found := table.Get(evictedProducer)
	return found && table.Len() > segment.MaxProducers
}
