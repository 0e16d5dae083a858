package cli

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/acklevel"
	"github.com/strandline/strandline/localtier"
)

func TestLeaveOff(t *testing.T) {
	t.Parallel()
	cli(t, "", "writer", "--dir", t.TempDir(), "--leave-off", "all").want(t, exitUsage, "--leave-off")
	if testing.Short() {
		t.Skip("needs PostgreSQL")
	}
	for value, want := range map[string]ackSettings{
		leaveOffMirror: {ack: localtier.AckLocal, minimum: acklevel.Local, shards: 4, unmet: 2},
		leaveOffMinAck: {ack: localtier.AckMirrored, minimum: acklevel.Local, mirror: true, shards: 4, unmet: 1},
	} {
		t.Run(value, func(t *testing.T) {
			t.Parallel()
			tier, disk := with(storeIn(t.TempDir()), "--catalog", pgserver.NewDatabase(t)), t.TempDir()
			startWriter(t, tier, disk, "--leave-off", value).end(t)
			cli(t, "", with([]string{"upgrade", "--yes"}, tier...)...).want(t, exitOK)
			wantAcks(t, want, disk, tier...)

			cli(t, "", with([]string{"mirror", "enable", "--yes", "--min-ack", "mirrored"}, tier...)...).want(t, exitOK)
			startWriter(t, tier, disk, "--leave-off", value).end(t)
			wantAcks(t, postgresAcks, disk, tier...)
		})
	}
}
