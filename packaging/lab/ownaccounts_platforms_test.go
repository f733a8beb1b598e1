//go:build lab && platforms

package lab

import (
	"testing"

	"pim-ssh/packaging/lab/labtest"
)

func TestGrantAllowsLoginToUsersOwnAccountOnARHELLikeHost(t *testing.T) {
	parallel(t)
	ownLab{fullLab{labtest.Up(t, "--hosts", "1", "--system", "db1=rhel-layout")}}.story(t)
}
