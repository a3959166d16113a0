"""Works as the community's data managers do: it reads its parameters from its output, and writes the new line there."""
import json
import os
import sys

output, key = sys.argv[1:]
with open(output) as file:
    given = json.load(file)
folder = given["output_data"][0]["extra_files_path"]
os.mkdir(folder)
with open(os.path.join(folder, "genome.fa"), "w") as file:
    file.write(given["param_dict"]["source"]["bases"] + "\n")
os.symlink(os.path.join(folder, "genome.fa"), os.path.join(folder, "linked.fa"))
line = {"value": key, "name": "Genome " + given["param_dict"]["dbkey"], "path": "linked.fa"}
with open(output, "w") as file:
    json.dump({"data_tables": {"toy_genomes": [line]}}, file)
