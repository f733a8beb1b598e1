package keys

import "golang.org/x/sys/windows"

// Protect gives a file or directory an access list that inherits nothing, and names only the user, SYSTEM and the
// administrators. OpenSSH for Windows ignores a key that any other account can read, and stops at an ssh_config that
// one can write. Windows passes a directory's new list on to the files that are already in it.
//
// Errors are ignored, because some file systems have no access lists. ssh names a file that it then refuses.
func Protect(path string) {
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return
	}
	wanted, err := windows.SecurityDescriptorFromString(
		"D:PAI(A;OICI;FA;;;" + token.User.Sid.String() + ")(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)")
	if err != nil {
		return
	}

	// Setting a directory's list visits each file in it, so do not repeat that.
	current, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err == nil && current.String() == wanted.String() {
		return
	}
	if list, _, err := wanted.DACL(); err == nil {
		_ = windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT,
			windows.DACL_SECURITY_INFORMATION|windows.PROTECTED_DACL_SECURITY_INFORMATION, nil, nil, list, nil)
	}
}
