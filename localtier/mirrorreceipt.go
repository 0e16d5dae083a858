package localtier

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

const (
	// receiptFile has a shard's latest mirrorReceipt. It is overwritten after each commit and never synced,
	// so after a power cut it may be old, torn or missing. That can hide a loss, but never suggests one.
	receiptFile     = "mirrored"
	receiptHeader   = 8 + 2
	maxReceiptBytes = 4 << 10
)

// mirrorReceipt says that the catalog durably had all of a chain's rows before next, in one session.
type mirrorReceipt struct {
	next    segment.Seq
	session catalog.Session
}

func (r mirrorReceipt) encode() []byte {
	b := make([]byte, 0, receiptHeader+len(r.session)+crc32.Size)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.next))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(r.session)))
	b = append(b, r.session...)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decodeReceipt returns nil unless b starts with a valid receipt. The rest of a longer one may follow.
func decodeReceipt(b []byte) *mirrorReceipt {
	if len(b) < receiptHeader {
		return nil
	}
	end := receiptHeader + int(binary.LittleEndian.Uint16(b[8:]))
	if len(b) < end+crc32.Size || binary.LittleEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return nil
	}
	return &mirrorReceipt{segment.Seq(binary.LittleEndian.Uint64(b)), catalog.Session(b[receiptHeader:end])}
}

// loadReceipt returns nil if a shard directory's receipt is missing or corrupt.
func loadReceipt(fsys wal.FS, dir string) (*mirrorReceipt, error) {
	b, err := wal.ReadFile(fsys, filepath.Join(dir, receiptFile), maxReceiptBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return decodeReceipt(b), nil
}

// readReceipt returns nil if a shard directory has no usable receipt.
func (s *shardLog) readReceipt(dir string) *mirrorReceipt {
	receipt, err := loadReceipt(s.fs(), dir)
	if err != nil {
		s.log.Warn("cannot read which rows were mirrored; if the database lost some, that is not reported", "dir", dir, "error", err)
	}
	return receipt
}

func (s *shardLog) openReceiptFile() (wal.File, error) {
	path := filepath.Join(s.dir, receiptFile)
	file, err := s.fs().OpenWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s.fs().Create(path)
	}
	return file, err
}

// openReceipt prepares the file before the shard's first piece. The mark's lock keeps it from creating
// one in a directory that has been handed over.
func (s *shardLog) openReceipt(ctx context.Context) {
	err := s.withMirrorMark(ctx, func(*mirrorMark) error {
		if err := s.stoppedBy(); err != nil {
			return err
		}
		file, err := s.openReceiptFile()
		if err == nil {
			s.acked.file.Store(&file)
		}
		return err
	})
	if s.stoppedBy() != nil {
		s.closeReceipt() // the shard may have been closed meanwhile
	} else if err != nil && ctx.Err() == nil {
		s.log.Warn("cannot record which rows are mirrored; check the disk", "dir", s.dir, "error", err)
	}
}

// saveReceipt records a commit that the catalog has acknowledged, and reports whether its rows may be
// acknowledged. Under an ackRecord they need the receipt, or a takeover could take them for unacknowledged.
func (s *shardLog) saveReceipt(ctx context.Context, r mirrorReceipt) bool {
	s.acked.mirrored.Store(&r)
	required := s.acks.mayExist.Load()
	if required && s.acked.file.Load() == nil {
		s.openReceipt(ctx)
	}
	file := s.acked.file.Load()
	if file == nil {
		return !required
	}
	_, err := (*file).WriteAt(r.encode(), 0) // the log reports a failing disk
	return err == nil || !required
}

func (s *shardLog) closeReceipt() {
	if file := s.acked.file.Swap(nil); file != nil {
		_ = (*file).Close() // see receiptFile
	}
}
