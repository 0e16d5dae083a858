package footercache

import (
	"errors"
	"hash/crc32"
	"os"
	"sync/atomic"
)

// Cache is the temporary file that any number of stores share. The file has no name, so a killed
// process leaves no rows behind. It is safe for concurrent use.
type Cache struct {
	file       *os.File
	limitBytes int64
	usedBytes  atomic.Int64
}

// extent locates bytes in the file.
type extent struct {
	offset int64
	length int32
	crc    uint32
}

// Open creates a cache of at most limitBytes in the default directory for temporary files.
func Open(limitBytes int64) (*Cache, error) {
	file, err := os.CreateTemp("", "footers-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &Cache{file: file, limitBytes: limitBytes}, nil
}

// Close frees the space. The wrapped stores remain usable.
func (c *Cache) Close() error { return c.file.Close() }

func (c *Cache) write(data []byte) (_ extent, ok bool) {
	end := c.usedBytes.Add(int64(len(data)))
	if end > c.limitBytes {
		return extent{}, false
	}
	at := extent{offset: end - int64(len(data)), length: int32(len(data)), crc: crc32.ChecksumIEEE(data)}
	if _, err := c.file.WriteAt(data, at.offset); err != nil {
		_ = c.Close() // a catalog may need the space on this disk
		return extent{}, false
	}
	return at, true
}

func (c *Cache) read(at extent) (_ []byte, ok bool) {
	data := make([]byte, at.length)
	_, err := c.file.ReadAt(data, at.offset)
	return data, err == nil && crc32.ChecksumIEEE(data) == at.crc
}
