"""Makes the calls of shed-tools, get-tool-list, run-data-managers and galaxy-wait through BioBlend, and prints what it saw."""
import json
import sys
import time

import requests
from bioblend import ConnectionError
from bioblend.galaxy import GalaxyInstance
from bioblend.toolshed import ToolShedInstance

url, admin_key, user_key, shed_url = sys.argv[1:]
admin, user = GalaxyInstance(url, admin_key), GalaxyInstance(url, user_key)
shed_url += "/"
seen = {}


def refusal(call):
    try:
        call()
    except ConnectionError as error:
        return [error.status_code, json.loads(error.body)["err_msg"]]
    return "not refused"


def install(galaxy, name, shed=shed_url):
    newest = ToolShedInstance(shed_url).repositories.get_ordered_installable_revisions(name, "ada")[-1]
    return galaxy.toolshed.install_repository_revision(
        shed, name, "ada", newest, False, True, True, new_tool_panel_section_label="Genomes"
    )


def run(galaxy, tool, inputs):
    output = galaxy.tools.run_tool(None, tool, inputs)["outputs"][0]
    assert output["hid"] > 0
    deadline = time.monotonic() + 60
    while (dataset := galaxy.datasets.show_dataset(output["id"]))["state"] not in ("ok", "error"):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    return dataset


def of_sheds(tools):
    return {tool["id"]: tool for tool in tools if tool["tool_shed_repository"]}


seen["version"] = requests.get(f"{url}/api/version?key={admin_key}").json()["version_major"]
seen["is_admin"] = requests.get(f"{url}/api/users/current?key={admin_key}").json()["is_admin"]
seen["user_installs"] = refusal(lambda: install(user, "chooser"))
seen["user_lists"] = refusal(user.toolshed.get_repositories)
seen["other_shed"] = refusal(lambda: install(admin, "chooser", "http://127.0.0.1:1/"))
seen["installed"] = install(admin, "chooser")
seen["again"] = install(admin, "chooser")
seen["listed"] = admin.toolshed.get_repositories()
seen["shown"] = admin.toolshed.show_repository(seen["installed"][-1]["id"])
seen["panel"] = of_sheds(tool for section in user.tools.get_tool_panel() for tool in section["elems"])
seen["tools_of_admin"] = of_sheds(admin.tools.get_tools())
seen["tools_of_user"] = of_sheds(user.tools.get_tools())
manager = next(id for id, tool in seen["tools_of_admin"].items() if tool["model_class"] == "DataManagerTool")
seen["dependencies"] = admin.tools.install_dependencies(manager)

inputs = {"dbkey": "toy1", "source|kind": "typed", "source|bases": "GATTACA"}
seen["user_manages"] = refusal(lambda: run(user, manager, inputs))
seen["table_before"] = admin.tool_data.show_data_table("toy_genomes")
seen["runs"] = [run(admin, manager, inputs)["state"], run(admin, "make_genome", inputs)["state"]]
seen["escape"] = run(admin, manager, {"dbkey": "../../out"})["misc_info"]
seen["table"] = admin.tool_data.reload_data_table("toy_genomes")
chosen = run(user, "show_genome", {"genome": "toy1"})
seen["chosen"] = user.datasets.download_dataset(chosen["id"]).decode()
seen["job_tool"] = user.jobs.show_job(chosen["creating_job"])["tool_id"]

revision = seen["shown"]["changeset_revision"]
seen["user_removes"] = refusal(lambda: user.toolshed.uninstall_repository_revision("chooser", "ada", revision, shed_url))
admin.toolshed.uninstall_repository_revision("chooser", "ada", revision, shed_url)
seen["tools_left"] = list(of_sheds(user.tools.get_tools()))
print(json.dumps(seen))
