package export

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/strandline/strandline/internal/streams/forgotten"
)

const hashBytes = 8

// streamSet collects the hashes of a file's streams.
type streamSet struct {
	hashes   []forgotten.NameHash
	distinct int // as of the last compact
	latest   string
}

func (s *streamSet) add(stream string) {
	const minCompacted = 1 << 12
	if stream == s.latest {
		return
	}
	s.latest, s.hashes = stream, append(s.hashes, forgotten.HashOf(stream))
	if len(s.hashes) >= 2*max(s.distinct, minCompacted) {
		s.compact()
	}
}

func (s *streamSet) compact() {
	slices.Sort(s.hashes)
	s.hashes = slices.Compact(s.hashes)
	s.distinct = len(s.hashes)
}

func (s *streamSet) encode() []byte {
	s.compact()
	data := make([]byte, 0, hashBytes*len(s.hashes))
	for _, h := range s.hashes {
		data = binary.BigEndian.AppendUint64(data, uint64(h))
	}
	return data
}

// members returns the listedFile.Members of a subset. It must follow encode, and is then safe for concurrent use.
func (s *streamSet) members(subset *streamSet) []byte {
	bitmap := make([]byte, (len(s.hashes)+7)/8)
	for _, h := range subset.hashes {
		i, _ := slices.BinarySearch(s.hashes, h)
		bitmap[i/8] |= 1 << (i % 8)
	}
	return bytes.Clone(s2.EncodeSnappy(nil, bitmap))
}

// streamList records which streams the data files of a commit have, so that no run needs the files to tell.
type streamList struct {
	Streams []byte `json:"streams,omitempty"` // from streamSet.encode
	// Files has an entry for each number of a commit with partitioning.
	Files []listedFile `json:"files,omitempty"`
}

// listedFile is zero for a lost file.
type listedFile struct {
	Folder string `json:"folder,omitempty"`
	// Members has one bit for each of the list's streams, compressed with Snappy.
	Members []byte `json:"members,omitempty"`
}

func (s streamList) valid() bool { return len(s.Streams) > 0 && len(s.Streams)%hashBytes == 0 }

// bitmapOf returns nil if a file's Members do not fit the list.
func (s streamList) bitmapOf(file listedFile) []byte {
	length, err := s2.DecodedLen(file.Members)
	if err != nil {
		return nil
	}
	if length != (len(s.Streams)/hashBytes+7)/8 {
		return nil
	}
	bitmap, _ := s2.Decode(nil, file.Members) // nil after an error
	return bitmap
}

// listName takes the number of a commit's first file.
func (l *ledger) listName(number int64) string {
	return fmt.Sprintf("%s%s-%08d.streams", stateDir, l.part, number)
}

// saveList follows the publication of the next files, so every process that calls it writes the same list.
func (l *ledger) saveList(ctx context.Context, list streamList) error {
	if !list.valid() { // release 0.6.0 committed the file
		return nil
	}
	_, err := writeRecord(ctx, l.to, l.listName(l.state.Files+1), list, "")
	if errors.Is(err, errChanged) {
		return nil
	}
	return err
}

// holders are the confirmed files that have rows of some streams.
type holders struct {
	files    []string
	example  string   // one of the streams that they have
	unlisted []string // the files without a readable list, which may have any stream
}

// findHolders reads the list of each confirmed commit.
func (l *ledger) findHolders(ctx context.Context, streams []string) (found holders, _ error) {
	wanted := make(map[forgotten.NameHash]string, len(streams))
	for _, name := range streams {
		wanted[forgotten.HashOf(name)] = name
	}
	for number := int64(1); number <= l.state.Files; {
		list, _, err := readRecord[streamList](ctx, l.to, l.listName(number))
		switch {
		case errors.Is(err, errAbsent), errors.Is(err, ErrDamaged):
			found.unlisted = append(found.unlisted, l.partitionBy.anyFolderGlob()+l.fileName(number))
		case err != nil:
			return found, err
		default:
			found.add(list, wanted, func(i int) string { return l.fileName(number + int64(i)) })
		}
		number += int64(max(len(list.Files), 1))
	}
	return found, nil
}

// add notes the files of one list that have a wanted stream.
func (h *holders) add(list streamList, wanted map[forgotten.NameHash]string, fileName func(i int) string) {
	var indexes []int
	var names []string
	for i := range len(list.Streams) / hashBytes {
		if name, ok := wanted[forgotten.NameHash(binary.BigEndian.Uint64(list.Streams[i*hashBytes:]))]; ok {
			indexes, names = append(indexes, i), append(names, name)
		}
	}
	if len(names) == 0 {
		return
	}
	if len(list.Files) == 0 {
		h.files, h.example = append(h.files, fileName(0)), names[0]
	}
	for i, file := range list.Files {
		if file.Folder == "" {
			continue
		}
		name, bitmap := file.Folder+fileName(i), list.bitmapOf(file)
		if bitmap == nil {
			h.unlisted = append(h.unlisted, name)
		} else if held := slices.IndexFunc(indexes, func(bit int) bool { return bitmap[bit/8]>>(bit%8)&1 != 0 }); held >= 0 {
			h.files, h.example = append(h.files, name), names[held]
		}
	}
}
