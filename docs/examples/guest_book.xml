<tool id="interactive_guest_book" name="Guest book" version="1.0.0" tool_type="interactive" profile="24.2">
    <description>saves lines entered on a web page</description>
    <requirements>
        <container type="docker">docker.io/library/busybox:1.36</container>
    </requirements>
    <entry_points>
        <entry_point name="Guest book of $title" label="book" requires_domain="False">
            <port>8080</port>
            <url>cgi-bin/book</url>
        </entry_point>
    </entry_points>
    <environment_variables>
        <environment_variable name="BOOK_PATH" inject="entry_point_path_for_label">book</environment_variable>
    </environment_variables>
    <command detect_errors="exit_code"><![CDATA[
        busybox mkdir -p site/cgi-bin &&
        busybox cp '$page' site/cgi-bin/book &&
        busybox chmod +x site/cgi-bin/book &&
        : > site/lines &&
        ## Stopping the tool terminates the server; the rest of the command then saves the output.
        { busybox httpd -f -p 8080 -h site || true; } &&
        busybox cp site/lines '$lines'
    ]]></command>
    <configfiles>
        <configfile name="page"><![CDATA[#raw
#!/bin/sh
if [ "$REQUEST_METHOD" = POST ]; then
    form=$(busybox head -c "$CONTENT_LENGTH")
    printf '%s\n' "$(busybox httpd -d "${form#line=}")" >> ../lines
fi
printf 'Content-Type: text/html; charset=utf-8\r\n\r\n<!DOCTYPE html><title>Guest book</title><pre>'
busybox sed 's/&/\&amp;/g; s/</\&lt;/g' ../lines
printf '</pre><form method="post" action="%s"><input name="line"> <button>Sign</button></form>' "$BOOK_PATH"
#end raw]]></configfile>
    </configfiles>
    <inputs>
        <param name="title" type="text" value="the lab" label="Guest book owner"/>
    </inputs>
    <outputs>
        <data name="lines" format="txt" label="Guest book of $title"/>
    </outputs>
    <help>Open the tool under Interactive Tools and sign the guest book. Stop the tool to save the entries to your history.</help>
</tool>
