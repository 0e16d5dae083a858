package export

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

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
	// Spans is absent in the lists of release 0.7.0.
	Spans spans `json:"spans,omitempty"`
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

// numberedFile is a data file. Its name has a pattern in place of a folder that is not known.
type numberedFile struct {
	Number int64  `json:"number"`
	Name   string `json:"name"`
}

func (f numberedFile) hasName() bool { return !strings.Contains(f.Name, "*") }

// listing is what the lists of streams know about one file.
type listing struct {
	numberedFile
	// unlisted means that it has no readable list, and may have any stream.
	unlisted bool
	// streams are the wanted ones that it has.
	streams []forgotten.NameHash
	spans   spans // of its commit
}

// eachListing visits the confirmed files up to a number, except those that were lost or emptied.
func (l *ledger) eachListing(ctx context.Context, through int64, wanted func(forgotten.NameHash) bool, visit func(listing)) error {
	for number := int64(1); number <= through; {
		list, _, err := readRecord[streamList](ctx, l.to, l.listName(number))
		var files []listing
		switch {
		case errors.Is(err, errAbsent), errors.Is(err, ErrDamaged):
			list = streamList{}
			files = []listing{{numberedFile: numberedFile{number, l.partitionBy.anyFolderGlob() + l.fileName(number)}, unlisted: true}}
		case err != nil:
			return err
		default:
			files = l.listings(list, number, wanted)
		}
		for _, file := range files {
			if !l.state.Erased.isEmptied(file.Number) {
				visit(file)
			}
		}
		number += int64(max(len(list.Files), 1))
	}
	return nil
}

// listings takes the number of the list's first file.
func (l *ledger) listings(list streamList, first int64, wanted func(forgotten.NameHash) bool) (files []listing) {
	var bits []int
	var hashes []forgotten.NameHash
	for i := range len(list.Streams) / hashBytes {
		if h := forgotten.NameHash(binary.BigEndian.Uint64(list.Streams[i*hashBytes:])); wanted(h) {
			bits, hashes = append(bits, i), append(hashes, h)
		}
	}
	if len(list.Files) == 0 {
		return []listing{{numberedFile: numberedFile{first, l.fileName(first)}, streams: hashes, spans: list.Spans}}
	}
	for i, listed := range list.Files {
		if listed.Folder == "" {
			continue
		}
		number := first + int64(i)
		file := listing{numberedFile: numberedFile{number, listed.Folder + l.fileName(number)}, spans: list.Spans}
		if len(bits) > 0 {
			bitmap := list.bitmapOf(listed)
			file.unlisted = bitmap == nil
			for j, bit := range bits {
				if !file.unlisted && bitmap[bit/8]>>(bit%8)&1 != 0 {
					file.streams = append(file.streams, hashes[j])
				}
			}
		}
		files = append(files, file)
	}
	return files
}

// holders are the confirmed files that have rows of some streams.
type holders struct {
	files    []string
	example  string   // one of the streams that they have
	unlisted []string // the files without a readable list, which may have any stream
}

// findHolders reads the list of each confirmed commit.
func (l *ledger) findHolders(ctx context.Context, streams []string) (found holders, _ error) {
	names := make(map[forgotten.NameHash]string, len(streams))
	for _, name := range streams {
		names[forgotten.HashOf(name)] = name
	}
	err := l.eachListing(ctx, l.state.Files, func(h forgotten.NameHash) bool { return names[h] != "" }, func(file listing) {
		if file.unlisted {
			found.unlisted = append(found.unlisted, file.Name)
		} else if len(file.streams) > 0 {
			found.files, found.example = append(found.files, file.Name), names[file.streams[0]]
		}
	})
	return found, err
}
