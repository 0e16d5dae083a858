package relay

import (
	"crypto/cipher"
	"net"
)

// storedMessage reads the message of a pointer. It takes each block from the shared download while
// that exists, and otherwise from a GET of the connection's own, which needs memory for one block.
type storedMessage struct {
	pointer
	to     *receiver
	shared *download // nil if there was no memory

	aead   cipher.AEAD
	opened int    // bytes that were decrypted
	block  []byte // for a block that cannot be decrypted straight into the reader's buffer
	rest   []byte // the unread part of block
}

func (m *storedMessage) Read(b []byte) (n int, err error) {
	if m.aead == nil {
		if err := m.begin(); err != nil {
			return 0, err
		}
	}
	n = copy(b, m.rest)
	m.rest = m.rest[n:]
	for n < len(b) && m.opened < m.length {
		size := min(blockBytes, m.length-m.opened)
		fits := size <= len(b)-n
		into := b[n:]
		if !fits {
			into = m.scratch()
		}
		if err := m.openBlock(into[:size]); err != nil {
			return n, err
		}
		if fits {
			n += size
		} else {
			copied := copy(b[n:], into)
			m.rest = into[copied:size]
			n += copied
		}
	}
	return n, nil
}

func (m *storedMessage) begin() (err error) {
	m.aead, err = m.cipher()
	if err != nil || m.shared == nil {
		return err
	}
	select {
	case <-m.shared.ready:
		return m.shared.err
	case <-m.to.open.Done():
		return net.ErrClosed
	}
}

func (m *storedMessage) scratch() []byte {
	if m.block == nil {
		m.block = make([]byte, min(m.length, blockBytes)+tagBytes)
	}
	return m.block
}

func (m *storedMessage) openBlock(into []byte) error {
	sealed, err := m.sealedBlock(m.offset+sealedBytes(m.opened), len(into)+tagBytes)
	if err != nil {
		return err
	}
	if _, err := m.aead.Open(into[:0], nonceAt(m.opened), sealed, nil); err != nil {
		return m.to.links.downloader.fail(m.object.Key(), err)
	}
	m.opened += len(into)
	if m.opened == m.length {
		m.finish()
	}
	return nil
}

func (m *storedMessage) sealedBlock(offset, n int) ([]byte, error) {
	if m.shared != nil {
		if data := m.shared.data.Load(); data != nil {
			return (*data)[offset-m.start:][:n], nil
		}
	}
	block := m.scratch()[:n]
	return block, m.to.own.read(m.to.open, section{m.object, offset, m.runEnd}, block)
}

// finish sends one receipt for all of the connection's messages in an object.
func (m *storedMessage) finish() {
	if m.shared != nil {
		m.shared.markRead(sealedBytes(m.length))
	}
	m.to.reverse.delivered.Add(1)
	if m.offset+sealedBytes(m.length) == m.runEnd {
		m.to.reverse.sendReceipt()
	}
}
