package mirroring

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
	// ReceiptFile has a shard's latest Receipt. It is overwritten after each commit and never synced,
	// so after a power cut it may be old, torn or missing. That can hide a loss, but never suggests one.
	ReceiptFile     = "mirrored"
	receiptHeader   = 8 + 2
	maxReceiptBytes = 4 << 10
)

// Receipt says that the catalog durably had all of a chain's rows before Next, in one session.
type Receipt struct {
	Next    segment.Seq
	Session catalog.Session
}

// Encode returns the content of ReceiptFile.
func (r Receipt) Encode() []byte {
	b := make([]byte, 0, receiptHeader+len(r.Session)+crc32.Size)
	b = binary.LittleEndian.AppendUint64(b, uint64(r.Next))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(r.Session)))
	b = append(b, r.Session...)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

// decodeReceipt returns nil unless b starts with a valid receipt. The rest of a longer one may follow.
func decodeReceipt(b []byte) *Receipt {
	if len(b) < receiptHeader {
		return nil
	}
	end := receiptHeader + int(binary.LittleEndian.Uint16(b[8:]))
	if len(b) < end+crc32.Size || binary.LittleEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return nil
	}
	return &Receipt{segment.Seq(binary.LittleEndian.Uint64(b)), catalog.Session(b[receiptHeader:end])}
}

// LoadReceipt returns nil if a shard directory's receipt is missing or corrupt.
func LoadReceipt(fsys wal.FS, dir string) (*Receipt, error) {
	b, err := wal.ReadFile(fsys, filepath.Join(dir, ReceiptFile), maxReceiptBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return decodeReceipt(b), nil
}

// read returns nil if a shard directory has no usable receipt.
func (rs *Receipts) read(dir string) *Receipt {
	receipt, err := LoadReceipt(rs.FS, dir)
	if err != nil {
		rs.Logger.Warn("cannot read which rows were mirrored; if the database lost some, that is not reported", "dir", dir, "error", err)
	}
	return receipt
}

func (rs *Receipts) openFile() (wal.File, error) {
	path := filepath.Join(rs.Dir, ReceiptFile)
	file, err := rs.FS.OpenWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return rs.FS.Create(path)
	}
	return file, err
}

// open prepares the file before the shard's first piece. The mark's lock keeps it from creating
// one in a directory that has been handed over.
func (rs *Receipts) open(ctx context.Context) {
	err := rs.mark.unlessEnded(ctx, func() error {
		if err := rs.shard.StoppedBy(); err != nil {
			return err
		}
		file, err := rs.openFile()
		if err == nil {
			rs.file.Store(&file)
		}
		return err
	})
	if rs.shard.StoppedBy() != nil {
		rs.Close() // the shard may have been closed meanwhile
	} else if err != nil && ctx.Err() == nil {
		rs.Logger.Warn("cannot record which rows are mirrored; check the disk", "dir", rs.Dir, "error", err)
	}
}

// save records a commit that the catalog has acknowledged, and reports whether its rows may be
// acknowledged. Under an ackrecord.Record they need the receipt, or a takeover could take them for unacknowledged.
func (rs *Receipts) save(ctx context.Context, r Receipt) bool {
	rs.mirrored.Store(&r)
	required := rs.acks.MayExist()
	if required && rs.file.Load() == nil {
		rs.open(ctx)
	}
	file := rs.file.Load()
	if file == nil {
		return !required
	}
	_, err := (*file).WriteAt(r.Encode(), 0) // the log reports a failing disk
	return err == nil || !required
}

// Close closes the file. Call it after the shard has stopped.
func (rs *Receipts) Close() {
	if file := rs.file.Swap(nil); file != nil {
		_ = (*file).Close() // see ReceiptFile
	}
}
