package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/settle"
)

// keptReasons rewords the auditor's reasons for the table. The keys are part of the JSON output.
var keptReasons = map[string]string{
	settle.IdleEmpty:         "nothing to compact",
	settle.IdleYoung:         "waiting for --settle-age or --settle-bytes",
	settle.IdleLease:         "another compaction holds the lease",
	settle.IdleDead:          "no live rows to rewrite",
	settle.IdleTail:          "already full, or too little to merge",
	settle.IdlePacks:         "no adjacent packs fit in one batch",
	settle.IdleTrimmed:       "all rows were deleted meanwhile",
	string(reap.Stands):      "has live rows",
	string(reap.ArmedGC):     "queued for a rewrite",
	string(reap.Confirmed):   "waiting for the read grace",
	string(reap.ArmedSince):  "rescheduled",
	string(orphan.IsNamed):   "tracked by the catalog",
	string(reap.TrimWaits):   "waiting for the read grace",
	string(reap.Refused):     "still referenced",
	string(reap.Dropped):     "referenced again",
	string(orphan.TooYoung):  "waiting for the orphan grace",
	string(orphan.StillSeen): "the key stays reserved",
	"raced":                  "another job changed the same rows",
	"clock":                  "deletes are paused by a clock error",
	"bucket not ours":        "the bucket lacks this deployment's ID",
	"unwatched":              "untracked object; the log says whether --sweep can delete it",
	"unknown shape":          "object with an unknown key format",
	"young strays":           "late upload, waiting for the read grace",
}

// keptText lists why work was left undone, and how often.
func keptText(kept map[string]int) string {
	var parts []string
	for _, reason := range sorted(kept) {
		parts = append(parts, fmt.Sprintf("%s (%s)", cmp.Or(keptReasons[reason], reason), countOf(kept[reason], "time")))
	}
	return strings.Join(parts, "; ")
}
