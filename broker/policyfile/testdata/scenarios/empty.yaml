# nothing
# want: scenarios.yaml:1:1: the file is empty
