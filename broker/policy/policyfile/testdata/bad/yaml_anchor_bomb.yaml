a: &a [x,x,x,x,x,x,x,x,x]
b: &b [*a,*a,*a,*a]
c: &c [*b,*b,*b,*b]
d: &d [*c,*c,*c,*c]
# want: policy.yaml:1:4: anchors (&) are not allowed: write the value out
# want: policy.yaml:2:4: anchors (&) are not allowed: write the value out
# want: policy.yaml:2:8: aliases (*) are not allowed: write the value out
# want: policy.yaml:2:11: aliases (*) are not allowed: write the value out
# want: policy.yaml:2:14: aliases (*) are not allowed: write the value out
# want: policy.yaml:2:17: aliases (*) are not allowed: write the value out
# want: policy.yaml:3:4: anchors (&) are not allowed: write the value out
# want: policy.yaml:3:8: aliases (*) are not allowed: write the value out
# want: policy.yaml:3:11: aliases (*) are not allowed: write the value out
# want: policy.yaml:3:14: aliases (*) are not allowed: write the value out
# want: policy.yaml:3:17: aliases (*) are not allowed: write the value out
# want: policy.yaml:4:4: anchors (&) are not allowed: write the value out
# want: policy.yaml:4:8: aliases (*) are not allowed: write the value out
# want: policy.yaml:4:11: aliases (*) are not allowed: write the value out
# want: policy.yaml:4:14: aliases (*) are not allowed: write the value out
# want: policy.yaml:4:17: aliases (*) are not allowed: write the value out
