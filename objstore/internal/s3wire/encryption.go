package s3wire

import (
	"errors"
	"fmt"
	"strings"
)

// Values of the x-amz-server-side-encryption header.
const (
	SSES3  = "AES256"
	SSEKMS = "aws:kms"
)

// CheckEncryption validates the sse and sse-kms-key-id options of a store.
func CheckEncryption(sse, keyID string) error {
	switch {
	case sse != "" && sse != SSES3 && sse != SSEKMS:
		return fmt.Errorf("sse=%s: want %s (SSE-S3) or %s (SSE-KMS)", sse, SSES3, SSEKMS)
	case keyID != "" && sse != SSEKMS:
		return errors.New("sse-kms-key-id needs sse=" + SSEKMS)
	case !visible(keyID) || strings.Contains(keyID, " "):
		return fmt.Errorf("sse-kms-key-id=%q: want a key ID, alias or ARN", keyID)
	}
	return nil
}
