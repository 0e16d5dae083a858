package localtier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/localtier/wal"
)

// uploadsDir holds a file for each multipart upload that has not ended, so that one
// which a crash left behind is aborted at the next start, not billed for ever.
const uploadsDir = "uploads"

type uploadRecord struct {
	Key string `json:"key"`
	ID  string `json:"id"`
}

// uploadRecords owns the files in uploadsDir. Each upload has its own, so they need no lock.
type uploadRecords struct{ *shardenv.Env }

func (s *uploadRecords) uploadPath(id string) string {
	return filepath.Join(s.Dir, uploadsDir, fmt.Sprintf("%016x.json", xxhash.Sum64String(id)))
}

// recordUpload is called before the first part is sent.
func (s *uploadRecords) recordUpload(key, id string) error {
	if s.WAL() == nil {
		return nil // CloseChain has no directory: the auditor's sweep finds what it leaves
	}
	b, err := json.Marshal(uploadRecord{Key: key, ID: id})
	if err != nil {
		return err
	}
	err = wal.ReplaceFile(s.FS, s.uploadPath(id), b)
	if errors.Is(err, wal.ErrFull) {
		return nil // publishing is what frees the disk; after a crash, the auditor's sweep aborts the upload
	}
	return err
}

// forgetUpload is called when the upload exists no longer. A record that stays costs
// one abort of nothing.
func (s *uploadRecords) forgetUpload(id string) {
	if s.WAL() == nil {
		return
	}
	if err := s.FS.Remove(s.uploadPath(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.Logger.Warn("cannot delete the record of a finished upload", "chain", s.Chain.String(), "error", err)
	}
}

// abortLeftovers aborts what an earlier process left behind. It runs before the
// publisher starts, so that no upload of ours is under way. What cannot be aborted now
// is tried again at the next start.
func (s *uploadRecords) abortLeftovers(ctx context.Context) {
	if len(s.Bucket.Set) == 0 {
		return // an ended epoch's directory: the auditor's sweep finds its uploads
	}
	names, err := s.FS.ReadDir(filepath.Join(s.Dir, uploadsDir))
	if err != nil {
		s.Logger.Warn("cannot list upload records", "chain", s.Chain.String(), "error", err)
		return
	}
	for _, name := range names {
		if err := s.abortLeftover(ctx, filepath.Join(s.Dir, uploadsDir, name)); err != nil {
			s.Logger.Warn("cannot abort an unfinished upload", "chain", s.Chain.String(), "record", name, "error", err)
		}
	}
}

func (s *uploadRecords) abortLeftover(ctx context.Context, path string) error {
	b, err := wal.ReadFile(s.FS, path, maxUploadRecord)
	if err != nil {
		return err
	}
	var u uploadRecord
	if err := json.Unmarshal(b, &u); err != nil {
		return fmt.Errorf("record of an upload: %w", err)
	}
	if err := s.Bucket.Set.First().Abort(ctx, u.Key, u.ID); err != nil {
		return err
	}
	s.Logger.Info("aborted an unfinished upload", "chain", s.Chain.String(), "key", u.Key)
	return s.FS.Remove(path)
}

// maxUploadRecord bounds a record: a key of 1,024 bytes and an upload id.
const maxUploadRecord = 16 << 10

// fs is the file layer of the log below.
func (s *shardLog) fs() wal.FS {
	if s.cfg.WAL.FS != nil {
		return s.cfg.WAL.FS
	}
	return wal.OSFS(s.cfg.WAL.FullFsync)
}
