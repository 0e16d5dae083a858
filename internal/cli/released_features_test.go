//go:build unix

package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

// recordedFeatures describes the stored state that came after the first release.
type recordedFeatures struct {
	Status   recordedStatus // as the release reported it, just before it was killed
	Settings []recordedCall // a stream cursor's next pull, and the retention rules
	// LaterWitness is the bucket's witness after one more commit than the saved catalog has.
	LaterWitness []byte
}

// recordedStatus is the part of status --json that does not change while nothing runs.
type recordedStatus struct {
	ReadGrace string `json:"read_grace"`
	Rules     int    `json:"retention_rules"`
	Markers   struct {
		Purge struct{ Standing int }
	}
	Members []struct {
		Shards []int
		Local  []int `json:"local_shards"`
	}
}

const (
	expiringStream = "logs/app"       // older than its rule's age
	exemptStream   = "logs/audit/app" // kept by a rule with a longer prefix
	purgedPayload  = "Zq7-purged-Xw9" // in a pack with live rows
)

// keepDeletedRows leaves a purge as the only reason to rewrite an object, whatever its age.
var keepDeletedRows = []string{"--gc-max-age", "876000h"}

var featureChecks = map[string]func(*dataSet, *testing.T){
	"contents": (*dataSet).checkContents,
	"witness":  (*dataSet).checkWitness,
	"rules":    (*dataSet).checkRules,
	"purge":    (*dataSet).checkPurge,
	"rebuild":  (*dataSet).checkRebuild,
}

// checkContents fails if the data set lacks a feature, or if this version does not see it.
func (d *dataSet) checkContents(t *testing.T) {
	released := d.Features.Status
	journal, err := filepath.Glob(d.bucketFile("meta/journal/*"))
	stopOnError(t, err)
	cursor := d.Features.Settings[0].Response
	for feature, present := range map[string]bool{
		"journal":          len(journal) > 0,
		"witness":          d.generation(t, segment.WitnessKey()) == 1,
		"rebuilt bucket":   d.generation(t, segment.StampKey()) == 1,
		"retention rules":  released.Rules == 2,
		"advanced cursor":  strings.Contains(cursor, `"seq":3,`) && !strings.Contains(cursor, `"seq":2,`),
		"pending purge":    released.Markers.Purge.Standing > 0 && findPayload(d.dir, purgedPayload) != nil,
		"automatic writer": len(released.Members) == 1 && len(released.Members[0].Local) == 2,
		"unpublished rows": strings.Contains(d.Local.Reads[0].Response, "unpublished") && !strings.Contains(d.Published.Reads[0].Response, "unpublished"),
	} {
		if !present {
			t.Errorf("the data set has no %s", feature)
		}
	}
	if got := d.status(t); !reflect.DeepEqual(got, released) {
		t.Errorf("status is %+v, released %+v", got, released)
	}
	replayCalls(t, d.startWriter(t, filepath.Join(d.dir, "writer")).url, d.Features.Settings)
}

// checkWitness requires a catalog that has lost one of the release's commits to be refused.
func (d *dataSet) checkWitness(t *testing.T) {
	stopOnError(t, os.WriteFile(d.bucketFile(segment.WitnessKey()), d.Features.LaterWitness, 0o644))
	for _, args := range [][]string{d.args("cat", "large"), d.settleArgs()} {
		if r := cli(t, "", args...); r.code == exitOK || !strings.Contains(r.err, "strandline rebuild") {
			t.Errorf("%s on a stale catalog: %+v", args[0], r)
		}
	}
}

// checkRules does not start the released writer, whose disk has local rows.
func (d *dataSet) checkRules(t *testing.T) {
	cli(t, "", d.args("cat", expiringStream, "--published")...).wantOut(t, "one two")
	cli(t, "", d.args("auditor", "--once", "--linger", "0s", "--duty", "reclaim")...).want(t, exitOK)
	cli(t, "", d.args("cat", expiringStream, "--published")...).wantOut(t, "")
	cli(t, "", d.args("cat", exemptStream, "--published")...).wantOut(t, "one two")
}

func (d *dataSet) checkPurge(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for three read graces")
	}
	eventually(t, "the purge ends", func() bool {
		cli(t, "", with(d.args("auditor", "--once"), keepDeletedRows...)...).want(t, exitOK)
		return findPayload(d.dir, purgedPayload) == nil && d.status(t).Markers.Purge.Standing == 0
	})
	d.checkBucket(t, d.Published.withoutLocalRows())
}

// withoutLocalRows returns reads that do not need the released writer, whose disk has local rows.
func (s recordedState) withoutLocalRows() recordedState {
	s.Reads = slices.Clone(s.Reads)
	for i := range s.Reads {
		call := &s.Reads[i]
		path, query, _ := strings.Cut(call.Path, "?")
		if path == "/v1/streams" || strings.HasSuffix(path, "/rows") {
			call.Path = strings.TrimSuffix(path+"?published=true&"+query, "&")
		}
	}
	return s
}

// checkRebuild loses the catalog. The rules, the cursor, the graces and the last trim and delete
// can then come only from the release's journal.
func (d *dataSet) checkRebuild(t *testing.T) {
	d.useEmptyCatalog(t)
	d.rebuild(t)
	if got := d.generation(t, segment.StampKey()); got != 2 {
		t.Errorf("generation %d after the second rebuild", got)
	}
	if got, want := d.status(t).ReadGrace, d.Features.Status.ReadGrace; got != want {
		t.Errorf("read grace %s, released %s", got, want)
	}
	d.checkBucket(t, d.Published)

	disk := filepath.Join(d.dir, "writer")
	w := d.startWriter(t, disk)
	replayCalls(t, w.url, d.Features.Settings, d.Consumers)
	eventually(t, "the unpublished rows are quarantined and salvaged", func() bool {
		done := cli(t, "", d.args("salvage", "--all", "--dir", disk)...).code == exitOK
		for shard := range segment.Shard(2) {
			rows := cli(t, "", "cat", streamOf(2, shard), "--server", w.url).out
			done = done && strings.HasSuffix(rows, "\npublished 3\nunpublished 1\nunpublished 2\nunpublished 3\n")
		}
		return done
	})
}

func (d *dataSet) status(t *testing.T) (st recordedStatus) {
	t.Helper()
	r := cli(t, "", d.args("status", "--json", "--no-objects")...)
	r.want(t, exitOK)
	stopOnError(t, json.Unmarshal([]byte(r.out), &st))
	return st
}

// bucketFile is where the directory bucket stores a key.
func (d *dataSet) bucketFile(key string) string { return filepath.Join(d.dir, "bucket", key+"@") }

// generation is the number of rebuilds that an object records.
func (d *dataSet) generation(t *testing.T, key string) int {
	t.Helper()
	object, err := os.ReadFile(d.bucketFile(key))
	stopOnError(t, err)
	field := regexp.MustCompile(`"generation":(\d+)`).FindSubmatch(object)
	if field == nil {
		return 0
	}
	n, err := strconv.Atoi(string(field[1]))
	stopOnError(t, err)
	return n
}
