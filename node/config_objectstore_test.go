package node

import (
	"strings"
	"testing"

	"github.com/starlingdeploy/starling/internal/testenv"
)

func TestExportedStoreHasOnlyWhatIsUsed(t *testing.T) {
	const keys = "[default]\naws_access_key_id = a\naws_secret_access_key = b\n"
	const cert = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	files, err := ObjectStoreBlock{
		URL: "s3://bucket", VirtualHost: true, Encryption: "aws:kms", KMSKeyID: "k",
		CredentialsFile: testenv.WriteFile(t, "keys", "# old key\n"+keys+"other = c\n[admin]\naws_session_token = d\n"),
		CA:              testenv.WriteFile(t, "ca", "note\n"+cert+strings.ReplaceAll(cert, "CERTIFICATE", "PRIVATE KEY")+cert),
	}.export()
	if err != nil || string(files.Credentials) != keys || string(files.CA) != cert+cert {
		t.Fatalf("exported %s: %v", files, err)
	}
	c, err := Load([]string{testenv.WriteFile(t, "store.hcl", string(files.Block))})
	if err != nil {
		t.Fatal(err)
	}
	var s settings
	if err := c.readObjectStore(&s); err != nil {
		t.Fatal(err)
	}
	if b := s.store.bucket; !b.VirtualHost || b.Encryption != "aws:kms" || b.KMSKeyID != "k" {
		t.Errorf("inherited %+v", b)
	}
}
