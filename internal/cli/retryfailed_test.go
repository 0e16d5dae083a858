package cli

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
)

func TestAuditorOnceFailsUntilCompactionSucceeds(t *testing.T) {
	dir := t.TempDir()
	appendOnce(t, "one", "--dir", dir)
	once := []string{"auditor", "--once", "--linger", "0s", "--settle-age", "0s", "--duty", "settle", "--dir", dir}
	restore := damageSlots(t, filepath.Join(dir, "bucket"))
	for range 2 {
		cli(t, "", once...).want(t, exitDamage, "Orders")
	}
	restore()
	cli(t, "", once...).want(t, exitOK, " compacted")
}

func TestAuditorOnceFailsWhileADeleteIsInBackoff(t *testing.T) {
	dir := t.TempDir()
	appendOnce(t, "one", "--dir", dir)
	const key = "pack/00000001.00000000/0000000000000001-0000000000000001"
	db := openCatalog(t, dir)
	stopOnError(t, db.Arm(t.Context(), catalog.DutyReapCheck, key, "standard", 0))
	m, err := db.Marker(t.Context(), catalog.DutyReapCheck, key)
	stopOnError(t, err)
	once := []string{"auditor", "--once", "--linger", "0s", "--dir", dir, "--duty"}

	stopOnError(t, db.Postpone(t.Context(), m.MarkerRef, time.Hour, "AccessDenied"))
	cli(t, "", with(once, "reap-check")...).want(t, exitFailed, "backoff", "AccessDenied")
	cli(t, "", with(once, "orphan")...).want(t, exitOK)

	stopOnError(t, db.Postpone(t.Context(), m.MarkerRef, time.Hour, "deferred: a teardown is pending"))
	cli(t, "", with(once, "reap-check")...).want(t, exitOK)
}
