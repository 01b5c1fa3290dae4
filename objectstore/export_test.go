package objectstore

import (
	"maps"
	"testing"
)

func TestUsedCredentialsKeepTheirValues(t *testing.T) {
	for _, value := range []string{"a/b+c=", "#a;b", `"a #b"`, `'a" ;b'`, `"'a'"`, `'"a'`, `a"b'c`} {
		text := "aws_access_key_id = id\naws_session_token = t\nAWS_SECRET_ACCESS_KEY=" + value + " # note"
		if got := UsedCredentials([]byte(text)); !maps.Equal(defaultProfile(string(got)), defaultProfile(text)) {
			t.Errorf("%s became %s", value, got)
		}
	}
}
