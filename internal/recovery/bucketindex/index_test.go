package bucketindex_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestOneStreamNeedsNoOtherStreamsObjects(t *testing.T) {
	onSite(t, func(s *site) {
		s.write("mine", "other")
		s.compact()
		s.write("mine")
		other := s.objectOf("other")
		s.wantRows(s.opened(s.index("mine")), "mine", 2)
		if s.gets[other] != 0 {
			s.Errorf("%s was read", other)
		}
		must(s.bucket.Delete(s.Context(), []string{other}))
		s.wantRows(s.opened(s.index("mine")), "mine", 2)
		for _, streams := range [][]string{{"other"}, nil} {
			_, err := s.index(streams...)
			s.wantErr(err, bucketindex.ErrIncomplete)
		}
	})
}

func TestOneStreamIsVerifiedByCountingWithoutAJournal(t *testing.T) {
	onSite(t, func(s *site) {
		s.Catalog = s.Direct
		s.write("mine", "other", "mine")
		s.compact()
		must(s.bucket.Delete(s.Context(), s.keys(s.bucket, segment.JournalPrefix, "")))
		s.wantRows(s.opened(s.index("mine")), "mine", 2)
		if n := s.gets[s.objectOf("other")]; n != 1 {
			s.Errorf("the other stream's object was read %d times", n)
		}
	})
}

func TestIndexingRepeatsWithCachedFooters(t *testing.T) {
	onSite(t, func(s *site) {
		s.write("old")
		s.compact()
		s.write("new")
		old, began := s.objectOf("old"), time.Now()
		compact := sync.OnceFunc(s.compact)
		o := only()
		restarts := 0
		o.Progress = func(step string, _, _ int) {
			if step == bucketindex.StepRestart {
				restarts++
			}
			if s.gets[old] > 0 {
				compact()
			}
		}
		x := s.opened(bucketindex.OfBuckets(s.Context(), s.readOnly, o))
		if s.gets[old] != 1 || !x.AsOf.After(began) {
			s.Errorf("%d reads of the old footer, and the moment is %s after the start", s.gets[old], x.AsOf.Sub(began))
		}
		if restarts != 1 {
			s.Errorf("%d restarts were reported", restarts)
		}
		s.wantRows(x, "old", 1)
		s.wantRows(x, "new", 1)
	})
}

func TestDeleteDuringTheReadIsRetryable(t *testing.T) {
	onSite(t, func(s *site) {
		s.write("mine")
		x := s.opened(s.index())
		s.compact()
		_, err := s.read(x, "mine")
		s.wantErr(err, bucketindex.ErrOutdated)
		s.wantErr(err, objstore.ErrUnavailable)
		if errors.Is(err, coldload.ErrLost) {
			s.Errorf("got %v, want no loss", err)
		}
		s.wantRows(s.opened(s.index()), "mine", 1)
	})
}

func TestDeletedRowsDoNotReturn(t *testing.T) {
	onSite(t, func(s *site) {
		s.write("mine")
		must(s.Catalog.DeleteStream(s.Context(), "mine"))
		_, err := s.read(s.opened(s.index()), "mine")
		s.wantErr(err, coldload.ErrDeleted)
		records := s.keys(s.bucket, segment.JournalPrefix+"0", "")
		s.corrupt(records[len(records)-1])
		_, err = s.index("mine")
		s.wantErr(err, bucketindex.ErrIncomplete)
	})
}

func TestMissingCopyIsDamageUnlessPruned(t *testing.T) {
	onSite(t, func(s *site) {
		vault := &backup.Destination{Store: must(objstore.New(renamed{newStore().Driver()}, objstore.Config{}))}
		runner := must(backup.NewRunner(backup.RunOptions{Source: s.Classes, To: vault.Store, Now: time.Now, NewID: uuid.New, Wait: wakeup.Sleep, Concurrency: 1}))
		s.write("mine")
		first := must(runner.Round(s.Context()))
		time.Sleep(time.Second)
		s.write("mine")
		must(runner.Round(s.Context()))
		x := s.opened(bucketindex.OfBackup(s.Context(), vault, first, only()))
		s.wantRows(x, "mine", 1)

		must(vault.Store.Delete(s.Context(), s.keys(vault.Store, backup.DataPrefix+segment.SegPrefix, "")))
		_, err := s.read(x, "mine")
		s.wantErr(err, coldload.ErrCorrupt)
		must(vault.Store.Delete(s.Context(), []string{first.Entry().Key()}))
		_, err = s.read(x, "mine")
		s.wantErr(err, bucketindex.ErrOutdated)
	})
}

type renamed struct{ objstore.Driver }

func (renamed) Name() string { return "vault" }

func TestOnlyDeepVerifyFindsACorruptChunk(t *testing.T) {
	onSite(t, func(s *site) {
		s.write("mine", "other")
		s.compact()
		key := s.objectOf("mine")
		s.corrupt(key)
		if v := must(bucketindex.Verify(s.Context(), s.readOnly, backup.VerifyOptions{})); !v.Verified || v.Rows != 2 {
			s.Errorf("the footers gave %+v", v.Report)
		}
		v := must(bucketindex.Verify(s.Context(), s.readOnly, backup.VerifyOptions{Deep: true}))
		if v.Verified || len(v.Damaged) != 1 || v.Damaged[0].Key != key {
			s.Errorf("all bytes gave %+v", v.Report)
		}
	})
}

func TestTemporaryCatalogsAreRemoved(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	onSite(t, func(s *site) {
		wantFiles := func(want int) {
			s.Helper()
			if files := must(os.ReadDir(tmp)); len(files) != want {
				s.Errorf("TMPDIR has %v, want %d entries", files, want)
			}
		}
		abandoned := must(os.MkdirTemp(tmp, "strandline-index-"))
		s.wantErr(os.WriteFile(filepath.Join(abandoned, "catalog.db"), nil, 0o600), nil)
		first := must(bucketindex.OfBuckets(s.Context(), s.readOnly, bucketindex.Options{}))
		second := must(bucketindex.OfBuckets(s.Context(), s.readOnly, bucketindex.Options{}))
		wantFiles(2)
		s.wantErr(errors.Join(first.Close(), second.Close()), nil)
		wantFiles(0)
	})
}
