package target

import (
	"fmt"
	"strings"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// The AWS tools have no variables for server-side encryption. These are named after the flags of aws s3 cp.
const (
	encryptionVariable = "SETT_S3_SSE"
	kmsKeyVariable     = "SETT_S3_SSE_KMS_KEY_ID"
)

// encryption returns the server-side encryption that uploads ask for, or nil.
func (s *settings) encryption() (encrypt.ServerSide, error) {
	kind, key := s.env(encryptionVariable), s.env(kmsKeyVariable)
	switch {
	case kind == "" && key == "":
		return nil, nil
	case kind == "" || strings.EqualFold(kind, "aws:kms"):
		return encrypt.NewSSEKMS(key, nil)
	case !strings.EqualFold(kind, "AES256"):
		return nil, fmt.Errorf("bad value %q for %s: want AES256 or aws:kms", kind, encryptionVariable)
	case key != "":
		return nil, fmt.Errorf("%s needs %s=aws:kms, not %s", kmsKeyVariable, encryptionVariable, kind)
	}
	return encrypt.NewSSE(), nil
}
