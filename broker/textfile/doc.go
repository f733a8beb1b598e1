// Package textfile reads text as editors and shells save it: with a byte order mark, in UTF-16, or with the line ends
// of Windows.
//
// It is for files that people edit or pass on: policy.yaml, settings, chain files and tokens. Signed bytes are base64
// in these files, so decoding changes nothing that is signed.
package textfile
