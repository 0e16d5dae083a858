package azurestore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"net/http"
	"strings"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// request records one HTTP request. Package s3wire classifies lost and malformed responses, and
// this file adds Azure's error codes.
type request struct {
	*s3wire.Exchange
	op  objstore.Op
	key string
}

func newRequest(ctx context.Context, op objstore.Op, key string) (context.Context, request) {
	wireOp := objstore.OpGet // for the other operations, s3wire would expect S3's documents
	if op.Mutation() && op != opSettings {
		wireOp = objstore.OpPut
	}
	ctx, exchange := s3wire.NewExchange(ctx, wireOp)
	return ctx, request{exchange, op, key}
}

// outcome turns the SDK's error into one of objstore's kinds.
func (r request) outcome(sdkErr error) error {
	if sdkErr != nil && r.Status()/100 == 2 {
		sdkErr = errors.New("the response is not what Azure sends") // the SDK's text may quote a SAS token
	}
	var e *objstore.Error
	if err := s3wire.Verdict(r.Exchange, r.key, sdkErr); !errors.As(err, &e) {
		return err
	}
	e.Op = string(r.op)
	var answer *s3wire.Answer
	if r.Status() >= http.StatusBadRequest && errors.As(e.Err, &answer) {
		answer.Code = cmp.Or(r.Header().Get("x-ms-error-code"), answer.Code)
		answer.RequestID = r.Header().Get("x-ms-request-id")
		answer.Message, _, _ = strings.Cut(answer.Message, "\n")
		r.applyCode(e, answer)
	}
	return e
}

func (r request) applyCode(e *objstore.Error, answer *s3wire.Answer) {
	code := answer.Code
	if code == "InvalidOperation" && strings.Contains(answer.Message, "contentMD5") {
		code = "Md5Mismatch" // as Azurite reports it
	}
	if hint, kind := kindOfCode(code); kind != nil {
		e.Kind, answer.Hint = kind, hint
	}
	if r.IfMatch && answer.Code == "BlobNotFound" {
		e.Kind = objstore.ErrPrecondition
	}
	e.Throttled = e.Throttled || answer.Code == "ServerBusy"
}

// kindOfCode returns a nil kind if the status decides.
func kindOfCode(code string) (hint string, kind error) {
	switch code {
	case "BlobNotFound":
		return "", objstore.ErrNotFound
	case "BlobAlreadyExists":
		return "", objstore.ErrExists
	case "ContainerNotFound", "ContainerBeingDeleted":
		return "create the container, or correct the store's URL", objstore.ErrInvalid
	case "ServerBusy":
		return "", objstore.ErrUnavailable
	case "Md5Mismatch", "InvalidXmlDocument":
		return "data was corrupted in transit: if this persists, check the network and this machine's memory", objstore.ErrUnavailable
	case "AuthenticationFailed", "AuthorizationFailure", "AuthorizationPermissionMismatch":
		return "check the key, the SAS token's expiry and permissions or the identity's roles, the account's firewall and this machine's clock", objstore.ErrDenied
	case "BlobImmutableDueToPolicy", "BlobImmutableDueToLegalHold":
		return "remove the immutability policy or legal hold", objstore.ErrDenied
	case "LeaseIdMissing":
		return "another program holds a lease on the blob: break it", objstore.ErrDenied
	case "BlobArchived", "BlobBeingRehydrated":
		return "rehydrate the blob, and remove the lifecycle rule that archived it", objstore.ErrDenied
	case "AccountIsDisabled", "ContainerDisabled":
		return "check the storage account and its subscription", objstore.ErrDenied
	}
	return "", nil
}

// document is outcome for a request with KeepBody. The SDK decodes an empty or unrelated body
// as an empty result, which would look like proof of absence.
func (r request) document(root string, sdkErr error) error {
	if err := r.outcome(sdkErr); err != nil {
		return err
	}
	if rootOf(r.Document()) != root {
		return s3wire.Unproven(r.Exchange, r.key, "the element "+root)
	}
	return nil
}

func rootOf(document []byte) string {
	decoder := xml.NewDecoder(bytes.NewReader(document))
	for {
		token, err := decoder.Token()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local
		}
	}
}

// acknowledged is outcome for a request whose success has neither a body nor an ETag.
func (r request) acknowledged(sdkErr error) error {
	err := r.outcome(sdkErr)
	if err == nil && r.Header().Get("x-ms-request-id") == "" {
		return s3wire.Unproven(r.Exchange, r.key, "a request ID")
	}
	return err
}

func failure(op objstore.Op, key string, kind, cause error) error {
	return &objstore.Error{Op: string(op), Key: key, Kind: kind, Err: cause}
}

// value reads an optional field of the SDK.
func value[T any](field *T) (zero T) {
	if field == nil {
		return zero
	}
	return *field
}
