package azurestore

import (
	"crypto/md5"
	"fmt"
	"io"
	"sync"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
)

// payload is a request's body with its checksum. It can be sent again while the connection of a
// refused request is still reading it.
type payload struct {
	size int64
	sum  blob.TransferValidationTypeMD5

	mu   sync.Mutex
	body io.ReadSeeker
}

func newPayload(body io.ReadSeeker, size int64) (*payload, error) {
	if _, err := body.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	sum := md5.New()
	n, err := io.Copy(sum, body)
	if err != nil {
		return nil, fmt.Errorf("reading the body: %w", err)
	}
	if n != size {
		return nil, fmt.Errorf("the body holds %d bytes, not %d", n, size)
	}
	return &payload{size: size, sum: sum.Sum(nil), body: body}, nil
}

func (p *payload) open() io.ReadSeekCloser {
	return streaming.NopCloser(io.NewSectionReader(p, 0, p.size))
}

func (p *payload) ReadAt(into []byte, offset int64) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.body.Seek(offset, io.SeekStart); err != nil {
		return 0, err
	}
	return io.ReadFull(p.body, into)
}
